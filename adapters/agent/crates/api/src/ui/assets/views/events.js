// Events and queries as they pass, among all else that the agent has recorded.

import { elsewhere } from "../api.js";
import { cluster, hiddenHistory } from "../cluster.js";
import { h } from "../dom.js";
import { clock, matcher } from "../format.js";
import { completeSince, record } from "../history.js";
import { journal } from "../journal.js";
import { filterValue } from "../routes.js";
import {
  choiceFilter,
  chooser,
  emptyUnlessHidden,
  heading,
  hiddenText,
  noMatch,
  pager,
  textFilter,
} from "../widgets.js";
import { eventForm, queryForm } from "./send.js";

/** The choices of the filter, and the kinds of entries in each. */
const CHOICES = { events: ["event"], queries: ["query"], members: ["join", "member"], checks: ["check"] };
const choiceOf = (entry) => Object.keys(CHOICES).find((choice) => CHOICES[choice].includes(entry.Kind));

/** A busy kind reaches its bound, and then goes back less far than the others. */
function coverage() {
  const times = Map.groupBy(Object.keys(CHOICES), (choice) => clock(completeSince(...CHOICES[choice])));
  const parts = Array.from(times, ([time, choices]) =>
    times.size > 1 ? `${choices.join(", ")} since ${time}` : `since ${time}`,
  );
  return `Activity seen by ${cluster.agent.Name}${times.size > 1 ? ":" : ""} ${parts.join("; ")}`;
}

export function eventsView(_, signal) {
  const [paged, sendEvent, sendQuery] = [pager(signal), eventForm(signal), queryForm(signal)];
  return () => {
    const [matches, hasKind] = [matcher(filterValue("q")), chooser("kind")];
    const found = record.entries.filter((it) =>
      matches(it.Name, it.Node, it.ServiceName, it.Payload, it.Output, it.To),
    );
    const groups = Map.groupBy(found, choiceOf);
    const { event, node, service } = cluster.hidden;
    const hidden = { events: event, queries: event, members: node, checks: service };
    // Zero would claim that nothing of a hidden kind has happened.
    const known = Object.keys(CHOICES).filter((choice) => groups.has(choice) || !hidden[choice]);
    const counts = new Map(known.map((choice) => [choice, groups.get(choice)?.length ?? 0]));
    const { shown, more } = paged(found.filter((it) => hasKind(choiceOf(it))).reverse());
    const claim = "No activity yet. Events, queries, and member and check changes appear here as they happen.";
    const none = record.entries.length ? noMatch("entries") : emptyUnlessHidden(hiddenHistory(), "activity", claim);
    return [
      heading("Events", [coverage(), event && [". ", h("b", hiddenText(event, "events and queries"))]]),
      h(
        "div.cards",
        !elsewhere && h("div.stack.c5.aside", sendEvent(), sendQuery()),
        h(
          elsewhere ? "section.card" : "section.card.c7",
          { "aria-label": "Activity" },
          h("div.filters", textFilter("Filter entries", "Name, node or payload"), choiceFilter("kind", "Type", counts)),
          shown.length ? journal(shown) : none,
          more,
        ),
      ),
    ];
  };
}
