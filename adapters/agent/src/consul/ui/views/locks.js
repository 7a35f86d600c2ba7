// Sessions, and the locks that each holds.

import { h } from "../dom.js";
import { byName, count, matcher } from "../format.js";
import { filterValue, href } from "../routes.js";
import { changesBelow, endSession, follow, listSessions } from "../store.js";
import {
  button,
  dotted,
  empty,
  heading,
  link,
  noMatch,
  nodeLink,
  pager,
  row,
  table,
  textFilter,
  word,
} from "../widgets.js";
import { lockStep } from "./commands.js";
import { fromStore } from "./keys.js";

async function end(session, data) {
  const fate = session.Behavior === "delete" ? "deleted" : "released";
  if (
    confirm(
      `End this session? ${session.keys.length ? `${count(session.keys.length, "key")} will be ${fate}.` : "It holds no key."}`,
    )
  ) {
    await endSession(session.ID).then(data.reload, (error) => alert(`Ending the session failed: ${error.message}`));
  }
}

function sessionRow(session, data) {
  const { ID, Name, Node, TTL, keys } = session;
  return row(
    ID,
    keys.length ? keys.map((key) => h("div", link(href.key(key), key))) : h("span.soft", "no lock"),
    [h("b", word(Name || "unnamed")), h("div", h("code.word.soft", ID))],
    [Node && nodeLink(Node), h("div.soft.small", TTL && `TTL of ${TTL}`)],
    button("End", () => end(session, data), { class: "danger", "aria-label": `End session ${Name || ID}` }),
  );
}

/** Of all sessions, or of the one with this ID. */
export function locksView(id, signal) {
  const data = follow(["/v1/session/list", changesBelow("")], listSessions, signal);
  const paged = pager(signal);
  const content = (all) => {
    const matches = matcher(filterValue("q"));
    const found = all.filter((it) => (id ? it.ID === id : matches(it.Name, it.ID, it.Node, it.keys)));
    const { shown, more } = paged(
      found.sort((a, b) => !a.keys.length - !b.keys.length || byName(a.keys[0] ?? a.ID, b.keys[0] ?? b.ID)),
    );
    const none = id
      ? empty("This session has ended.")
      : all.length
        ? noMatch("session")
        : [empty("No session is open, so no lock is held."), lockStep()];
    return h(
      "section.card",
      !id && all.length > 0 && h("div.filters", textFilter("Filter locks", "Key, session or node")),
      shown.length
        ? table(
            ".locks",
            ["lock", "held by session", "node", h("span.unseen", "action")],
            shown.map((it) => sessionRow(it, data)),
          )
        : none,
      more,
    );
  };
  const facts = (all) => dotted(count(all.flatMap((it) => it.keys).length, "lock"), count(all.length, "session"));
  return () => [
    id
      ? heading("Session", word(id), link(href.view("locks"), "Locks"))
      : heading("Locks", data.value && facts(data.value)),
    fromStore(data, content),
  ];
}
