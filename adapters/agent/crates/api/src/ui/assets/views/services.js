// The list of services, and the page of one.

import { cluster, countStates, serviceNamed, sortedServices } from "../cluster.js";
import { h, memo } from "../dom.js";
import { byName, count, matcher, number, share, shareOf } from "../format.js";
import { filterValue, href } from "../routes.js";
import { instanceTimeline } from "../timeline.js";
import {
  card,
  choiceFilter,
  chooser,
  dotted,
  emptyUnlessHidden,
  heading,
  healthBar,
  link,
  noMatch,
  pager,
  row,
  serviceLink,
  table,
  tagFilter,
  tagList,
  textFilter,
  visibleOnly,
} from "../widgets.js";
import { lookUpCard, registerStep } from "./commands.js";
import { instanceTable } from "./instances.js";

/** A longer list of instances comes last on its page, or it would hide the rest. */
const SHORT_LIST = 10;
const WORDS = { failed: "on a failed node", maintenance: "in maintenance" };

function troubles(counts) {
  const text = ([state, n]) =>
    h(
      "span.word.trouble",
      { class: state },
      `${number(n)} ${n > 1 && state === "failed" ? "on failed nodes" : (WORDS[state] ?? state)}`,
    );
  return [...counts].filter(([state]) => state !== "passing").map(text);
}

export function serviceTable(services) {
  const serviceRow = (it) =>
    row(
      null,
      serviceLink(it.name),
      [healthBar(it.counts), troubles(it.counts).map((text) => [" ", text])],
      tagList(it.tags, (tag) => href.view("services", { tag })),
      share(it.passing, it.instances.length),
    );
  return table(
    ".services",
    ["name", "health", "tags", "passing"],
    services.map((it) => memo(it.name, [it], () => serviceRow(it))),
  );
}

export function servicesView(_, signal) {
  const paged = pager(signal);
  return () => {
    const all = sortedServices();
    if (!all.length) {
      const none = emptyUnlessHidden(cluster.hidden.service, "services", "No services are registered.");
      return [heading("Services"), h("section.card", none, !cluster.hidden.service && registerStep())];
    }
    const [matches, hasTag, hasState] = [matcher(filterValue("q")), chooser("tag"), chooser("state")];
    const found = all.filter((it) => hasTag(it.tags) && matches(it.name, it.tags));
    const { shown, more } = paged(found.filter((it) => hasState(it.state)));
    const instances = all.reduce((sum, it) => sum + it.instances.length, 0);
    return [
      heading(
        "Services",
        dotted(
          count(all.length, "service"),
          count(instances, "instance"),
          visibleOnly(cluster.hidden.service),
          "least healthy first; the health of an instance includes the checks of its node",
        ),
      ),
      h(
        "section.card",
        h(
          "div.filters",
          textFilter("Filter services", "Name or tag"),
          tagFilter([...new Set(all.flatMap((it) => it.tags))].sort(byName)),
          choiceFilter("state", "State", countStates(found)),
        ),
        shown.length ? serviceTable(shown) : noMatch("services"),
        more,
      ),
    ];
  };
}

export function serviceView(name, signal) {
  const paged = pager(signal);
  const parent = link(href.view("services"), "Services");
  return () => {
    const service = serviceNamed(name);
    if (!service) {
      const claim = "No instances of this service are registered. New instances appear here automatically.";
      const none = emptyUnlessHidden(cluster.hidden.service, "services", claim);
      return [heading(name, null, parent), h("section.card", none)];
    }
    const [matches, hasTag, hasState] = [matcher(filterValue("q")), chooser("tag"), chooser("state")];
    const found = service.instances.filter(
      (it) => hasTag(it.tags) && matches(it.name, it.node.name, it.address, it.tags, it.labels),
    );
    const { shown, more } = paged(found.filter((it) => hasState(it.state)));
    const facts = dotted(
      `${shareOf(service.passing, service.instances.length, "instance")} passing`,
      ...troubles(service.counts),
      visibleOnly(cluster.hidden.node),
    );
    const list = card(
      "",
      "Instances",
      "least healthy first",
      h(
        "div.filters",
        textFilter("Filter instances", "Node, address or tag"),
        tagFilter(service.tags),
        choiceFilter("state", "State", countStates(found)),
      ),
      shown.length ? instanceTable(shown, false) : noMatch("instances"),
      more,
    );
    const others = [instanceTimeline(".c7", "Health over time", service.instances), lookUpCard(".c5", service.name)];
    return [
      heading(service.name, facts, parent),
      h("div.cards", service.instances.length > SHORT_LIST ? [others, list] : [list, others]),
    ];
  };
}
