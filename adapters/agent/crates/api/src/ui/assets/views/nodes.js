// The list of nodes, and the page of one.

import { cluster, countStates, hiddenHistory, nodeNamed, rank, worst, worstFirst } from "../cluster.js";
import { h, memo } from "../dom.js";
import { byName, count, matcher, number } from "../format.js";
import { memberSince, record } from "../history.js";
import { journal } from "../journal.js";
import { networkCard, roundTrip, roundTripText } from "../network.js";
import { nodeState } from "../problems.js";
import { filterValue, href } from "../routes.js";
import { memberTimeline } from "../timeline.js";
import {
  badge,
  card,
  choiceFilter,
  chooser,
  dotted,
  empty,
  emptyUnlessHidden,
  heading,
  healthBar,
  hiddenText,
  lasting,
  link,
  noMatch,
  nodeLink,
  pager,
  row,
  table,
  tagFilter,
  tagList,
  textFilter,
  visibleOnly,
} from "../widgets.js";
import { checkItem, instanceTable } from "./instances.js";
import { memberExplanation } from "./verdict.js";

const JOURNAL_ENTRIES = 8;

/** Serf agents, older releases and members without a registry do not publish the version of their program. */
function version(node) {
  if (node.version) {
    return `Tidings ${node.version}`;
  }
  return node.membership === "external"
    ? "no agent"
    : `unknown (${node.isTidings ? "Tidings," : "Serf"} protocol\u00a0${node.protocol})`;
}

const tagsOf = (node, max) => tagList(node.labels, (tag) => href.view("nodes", { tag }), max);

function nodeRow({ node, state }) {
  const instances = node.instances.length > 0 && [
    healthBar(countStates(node.instances)),
    number(node.instances.length),
  ];
  return row(
    null,
    nodeLink(node.name),
    badge(state),
    h("code.word", node.address),
    version(node),
    tagsOf(node),
    instances,
    roundTripText(node.name),
  );
}

/** By their own state, then by that of their worst instance, then by name as before. */
function sortedNodes() {
  const all = Array.from(cluster.nodes.values(), (node) => ({
    node,
    state: nodeState(node),
    health: worst(node.instances.map((it) => it.state)),
  }));
  return all.sort((a, b) => rank(a.state) - rank(b.state) || rank(a.health) - rank(b.health));
}

export function nodesView(_, signal) {
  const paged = pager(signal);
  return () => {
    const all = sortedNodes();
    if (!all.length) {
      const none = emptyUnlessHidden(cluster.hidden.node, "nodes", "No nodes found.");
      return [heading("Nodes"), h("section.card", none)];
    }
    const [matches, hasTag, hasState] = [matcher(filterValue("q")), chooser("tag"), chooser("state")];
    const found = all.filter((it) => hasTag(it.node.labels) && matches(it.node.name, it.node.address, it.node.labels));
    const { shown, more } = paged(found.filter((it) => hasState(it.state)));
    const rows = shown.map((it) =>
      memo(it.node.name, [it.node, it.state, roundTripText(it.node.name)], () => nodeRow(it)),
    );
    return [
      heading("Nodes", dotted(count(all.length, "node"), visibleOnly(cluster.hidden.node), "least healthy first")),
      h(
        "div.cards",
        memberTimeline(".c7", "Nodes over time"),
        networkCard(".c5"),
        h(
          "section.card",
          h(
            "div.filters",
            textFilter("Filter nodes", "Name, address or tag"),
            tagFilter([...new Set(all.flatMap((it) => it.node.labels))].sort(byName)),
            choiceFilter("state", "State", countStates(found)),
          ),
          rows.length
            ? table(".nodes", ["name", "state", "address", "version", "tags", "instances", "round trip"], rows)
            : noMatch("nodes"),
          more,
        ),
      ),
    ];
  };
}

function facts(node) {
  const since = memberSince(node);
  const trip = roundTrip(node.name) !== null && `round trip ${roundTripText(node.name)}`;
  return [
    dotted(
      [badge(node.membership), since.isExact && [" ", lasting(since)]],
      h("code.word", node.address),
      h("span.word", version(node)),
      trip && h("span.word", trip),
      node.hostsStore && (node.holdsReplica ? "holds a replica of the store" : "hosts the store"),
    ),
    " ",
    tagsOf(node, 64),
  ];
}

function journalCard(name) {
  const entries = record.entries
    .filter((it) => it.Node === name)
    .slice(-JOURNAL_ENTRIES)
    .reverse();
  return card(
    ".c5",
    "Recent activity",
    entries.length > 0 && link(href.view("events", { q: name }), "View all"),
    entries.length
      ? journal(entries, ".brief")
      : emptyUnlessHidden(hiddenHistory(), "activity", "No recent activity for this node."),
  );
}

export function nodeView(name, signal) {
  const paged = pager(signal);
  const parent = link(href.view("nodes"), "Nodes");
  return ({ wrong }) => {
    const node = nodeNamed(name);
    if (!node && cluster.hidden.node) {
      const reason = hiddenText(cluster.hidden.node, "nodes");
      return heading(name, `No node with this name is visible to you. ${reason}`, parent);
    }
    if (!node) {
      return [
        heading(name, "This node is not a cluster member and is not in the catalog.", parent),
        h("div.cards", memberTimeline(".c7", "Membership over time", name), journalCard(name)),
      ];
    }
    const problem = wrong.find((it) => it.node === node && !it.checks);
    const { shown, more } = paged(node.instances.toSorted(worstFirst));
    const checks = node.ownChecks.map((it) => checkItem(node, it, false));
    return [
      heading(node.name, facts(node), parent),
      problem && h("p.verdict", { class: problem.state === "failed" ? "bad" : "warn" }, memberExplanation(problem)),
      h(
        "div.cards",
        h(
          "div.stack.c7",
          node.membership !== "external" && memberTimeline("", "Membership over time", node.name),
          card(
            "",
            "Node checks",
            "these checks affect every service instance on this node",
            checks.length ? h("ul.checks", checks) : empty("No node checks are registered."),
          ),
        ),
        journalCard(node.name),
        card(
          "",
          "Instances",
          null,
          shown.length
            ? instanceTable(shown, true)
            : emptyUnlessHidden(cluster.hidden.service, "services", "No services are registered on this node."),
          more,
        ),
      ),
    ];
  };
}
