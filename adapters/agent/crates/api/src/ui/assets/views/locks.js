// Sessions, and the locks that each holds.

import { mostHidden } from "../api.js";
import { h } from "../dom.js";
import { byName, count, dateAndClock, duration, matcher } from "../format.js";
import { now } from "../history.js";
import { filterValue, href } from "../routes.js";
import { changesBelow, endSession, follow, listSessions } from "../store.js";
import {
  button,
  dotted,
  emptyUnlessHidden,
  heading,
  hiddenText,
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

async function end(session, keysHidden, data) {
  const fate = session.Behavior === "delete" ? "deleted" : "released";
  const known = session.locks.length ? `${count(session.locks.length, "key")} will be ${fate}.` : "It holds no locks.";
  if (confirm(`End this session? ${keysHidden ? `Its keys will be ${fate}, including any you cannot see.` : known}`)) {
    await endSession(session.ID).then(data.reload, (error) => alert(`Could not end the session: ${error.message}`));
  }
}

/** The sessions of `tidings lock` and `elect` belong to no node, so their host is that of the agent they call. */
const hostOf = (session) => session.Node || session.locks.find((lock) => lock.Agent)?.Agent || "";

/** Nothing if the store does not know when the lock was acquired. */
function heldSince({ Since, Exact }) {
  const at = Date.parse(Since);
  const [before, atLeast] = Exact ? ["", ""] : ["before ", "at least "];
  return (
    Since &&
    h(
      "div.soft.small",
      `since ${before}`,
      h("time", { datetime: Since }, dateAndClock(at, now())),
      ` (${atLeast}${duration(now() - at)})`,
    )
  );
}

function sessionRow(session, keysHidden, data) {
  const { ID, Name, TTL, locks } = session;
  const host = hostOf(session);
  return row(
    ID,
    locks.length
      ? locks.map((lock) => h("div", link(href.key(lock.Key), lock.Key), heldSince(lock)))
      : h("span.soft", keysHidden ? "none visible to you" : "no locks"),
    [h("b", word(Name || "unnamed")), h("div", h("code.word.soft", ID))],
    [
      host ? nodeLink(host) : locks.length > 0 && h("span.soft", "unknown"),
      h("div.soft.small", TTL && `TTL: ${TTL}`),
    ],
    button("End", () => end(session, keysHidden, data), { class: "danger", "aria-label": `End session ${Name || ID}` }),
  );
}

function facts({ sessions, hidden }) {
  if (hidden.session && !sessions.length) {
    return null;
  }
  const locks = sessions.flatMap((it) => it.locks).length;
  return dotted(
    (locks > 0 || !hidden.key) && count(locks, "lock"),
    count(sessions.length, "session"),
    (hidden.session || hidden.key) && h("b", hiddenText(mostHidden(hidden.session, hidden.key), "locks")),
  );
}

/** Of all sessions, or of the one with this ID. */
export function locksView(id, signal) {
  const data = follow(["/v1/session/list", changesBelow("")], listSessions, signal);
  const paged = pager(signal);
  const content = ({ sessions, hidden }) => {
    const matches = matcher(filterValue("q"));
    const keysOf = (session) => session.locks.map((lock) => lock.Key);
    const found = sessions.filter((it) => (id ? it.ID === id : matches(it.Name, it.ID, hostOf(it), keysOf(it))));
    const sortKey = (session) => session.locks[0]?.Key ?? session.ID;
    const { shown, more } = paged(
      found.sort((a, b) => !a.locks.length - !b.locks.length || byName(sortKey(a), sortKey(b))),
    );
    const none = id
      ? emptyUnlessHidden(hidden.session, "sessions", "This session has ended.")
      : sessions.length
        ? noMatch("sessions")
        : [
            emptyUnlessHidden(hidden.session, "locks", "There are no active sessions, so no locks are held."),
            !hidden.session && lockStep(),
          ];
    return h(
      "section.card",
      !id && sessions.length > 0 && h("div.filters", textFilter("Filter locks", "Key, session or host")),
      shown.length
        ? table(
            ".locks",
            ["lock", "held by session", "host", h("span.unseen", "action")],
            shown.map((it) => sessionRow(it, hidden.key, data)),
          )
        : none,
      more,
    );
  };
  return () => [
    id
      ? heading("Session", word(id), link(href.view("locks"), "Locks"))
      : heading("Locks", data.value && facts(data.value)),
    fromStore(data, content),
  ];
}
