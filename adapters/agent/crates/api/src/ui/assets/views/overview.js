// The first page: problems, figures, the last hour, the worst services and the network.

import { elsewhere } from "../api.js";
import { cluster, countStates, hiddenHistory, sortedServices } from "../cluster.js";
import { h } from "../dom.js";
import { count, duration, milliseconds, number, share, shareOf } from "../format.js";
import { completeSince, now, record } from "../history.js";
import { journal } from "../journal.js";
import { networkCard, roundTrip } from "../network.js";
import { storeReplication } from "../problems.js";
import { href } from "../routes.js";
import { memberTimeline } from "../timeline.js";
import { card, emptyUnlessHidden, hiddenText, link, word } from "../widgets.js";
import { nextSteps } from "./commands.js";
import { doctorButton, doctorCard } from "./doctor.js";
import { serviceTable } from "./services.js";
import { verdictSection } from "./verdict.js";

const [LATEST_ENTRIES, SERVICE_ROWS] = [6, 6];

const tile = (view, label, value, note) =>
  h("a.tile", { href: href.view(view) }, h("span", label), " ", h("b", value), " ", h("small", note));

/** Stands in for a count that the ACLs make meaningless. */
const hiddenTile = (view, label, hidden, things = label) => tile(view, label, "unknown", hiddenText(hidden, things));

/** Marks a count that may leave out hidden things. */
const visible = (hidden, label) => (hidden ? `${label} (visible to you)` : label);

/** The counts of all states but these, as a text. */
const exceptions = (counts, ...normal) =>
  [...counts]
    .filter(([state]) => !normal.includes(state))
    .map(([state, n]) => count(n, state, state))
    .join(", ");

function nodesTile() {
  if (cluster.hidden.node && !cluster.nodes.size) {
    return hiddenTile("nodes", "members", cluster.hidden.node);
  }
  const counts = countStates(Array.from(cluster.nodes.values(), (node) => ({ state: node.membership })));
  const members = cluster.nodes.size - (counts.get("left") ?? 0) - (counts.get("external") ?? 0);
  return tile(
    "nodes",
    visible(cluster.hidden.node, "members alive"),
    share(counts.get("alive") ?? 0, members),
    exceptions(counts, "alive") || "none suspected or failed",
  );
}

function servicesTile(services) {
  const instances = services.flatMap((it) => it.instances);
  const passing = instances.filter((it) => it.state === "passing").length;
  if (!services.length) {
    return cluster.hidden.service
      ? hiddenTile("services", "services", cluster.hidden.service)
      : tile("services", "services", "none", "no services registered");
  }
  const healthy = services.filter((it) => it.state === "passing").length;
  return tile(
    "services",
    visible(cluster.hidden.service, "services fully passing"),
    share(healthy, services.length),
    `${shareOf(passing, instances.length, "instance")} passing`,
  );
}

function roundTripTile() {
  const times = Array.from(cluster.nodes.keys(), roundTrip)
    .filter((it) => it !== null)
    .sort((a, b) => a - b);
  if (cluster.hidden.node && !times.length) {
    return hiddenTile("nodes", "round-trip time", cluster.hidden.node, "nodes");
  }
  return times.length
    ? tile(
        "nodes",
        "median round-trip time",
        milliseconds(times[times.length >> 1]),
        `max: ${milliseconds(times.at(-1))}`,
      )
    : tile("nodes", "round-trip time", "unknown", "no measurements yet");
}

function eventsTile() {
  const events = record.entries.filter((it) => it.Kind === "event");
  const last = events.at(-1);
  if (cluster.hidden.event && !last) {
    return hiddenTile("events", "events", cluster.hidden.event);
  }
  return tile(
    "events",
    visible(cluster.hidden.event, `events in the last ${duration(now() - completeSince("event"))}`),
    number(events.length),
    last ? ["last: ", word(last.Name), `, ${duration(now() - last.Time)}\u00a0ago`] : "none received",
  );
}

function replicasTile(hosts) {
  const report = storeReplication();
  const names = report?.replicas.filter((it) => it.is_voter).map((it) => it.node) ?? hosts.map((node) => node.name);
  const differs = (node) => report?.replicas.some((it) => it.node === node && it.data === "differs");
  const remark = (node) => (differs(node) ? " (data differs)" : node === report?.leader ? " (leader)" : "");
  const name = (it, at) => [at ? ", " : "", word(it), remark(it)];
  const state = report?.leader ? `can lose ${report.failure_tolerance}` : "unavailable: no leader";
  return tile("kv", "store", count(names.length, "replica"), [report && `${state}; `, ...names.map(name)]);
}

function storeTile() {
  const hosts = [...cluster.nodes.values()].filter((node) => node.hostsStore);
  const own = { memory: ["in memory", "local to this agent"], etcd: ["in etcd", "keys, sessions and locks"] }[
    cluster.agent.Store
  ];
  if (!own && !hosts.length && cluster.hidden.node) {
    return hiddenTile("kv", "store", cluster.hidden.node, "nodes");
  }
  if (!own && hosts.length && hosts.every((node) => node.holdsReplica)) {
    return replicasTile(hosts);
  }
  if (own || hosts.length !== 1) {
    return tile(
      "kv",
      "store",
      ...(own ??
        (hosts.length ? [count(hosts.length, "host"), "only one is allowed"] : ["none", "no agent hosts a store"])),
    );
  }
  return tile(
    "kv",
    "store",
    ["on ", word(hosts[0].name)],
    hosts[0].membership === "failed" ? "unavailable: its host has failed" : "keys, sessions and locks",
  );
}

/** The newest entries. A suspicion or a leave is omitted once its outcome is known, and no kind fills the list alone. */
function latestCard() {
  const isSuperseded = (it) => ["suspected", "leaving"].includes(it.To) && record.byMember.get(it.Node).at(-1) !== it;
  const kinds = Map.groupBy(
    record.entries.filter((it) => !isSuperseded(it)),
    (it) => it.Kind,
  );
  const newest = [...kinds.values()].flatMap((all) => all.slice(kinds.size > 2 ? -3 : -LATEST_ENTRIES));
  const entries = newest.sort((a, b) => b.Index - a.Index).slice(0, LATEST_ENTRIES);
  return card(
    ".c5",
    "Recent activity",
    link(href.view("events"), "View all"),
    entries.length
      ? journal(entries, ".brief")
      : emptyUnlessHidden(hiddenHistory(), "activity", "No recent activity."),
  );
}

function servicesCard(services) {
  const rest = services.slice(SERVICE_ROWS);
  const allPassing = rest.every((it) => it.state === "passing") ? ", all passing" : "";
  return card(
    ".c7",
    "Services",
    "least healthy first",
    services.length
      ? serviceTable(services.slice(0, SERVICE_ROWS))
      : emptyUnlessHidden(cluster.hidden.service, "services", "No services are registered."),
    rest.length > 0 && h("p.rest", link(href.view("services"), `${number(rest.length)} more${allPassing}`)),
  );
}

export function overviewView() {
  const verdict = verdictSection();
  return (problems) => {
    const services = sortedServices();
    return [
      verdict(problems, !elsewhere && doctorButton()),
      doctorCard(),
      !elsewhere && nextSteps(),
      h("div.tiles", nodesTile(), servicesTile(services), roundTripTile(), eventsTile(), !elsewhere && storeTile()),
      h(
        "div.cards",
        memberTimeline(".c7", "Nodes over time"),
        latestCard(),
        servicesCard(services),
        networkCard(".c5"),
      ),
    ];
  };
}
