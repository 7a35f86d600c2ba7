// What is wrong, from members and checks.

import { cluster, rank, worst, worstFirst } from "./cluster.js";
import { checkSince, memberEntries, memberSince, now } from "./history.js";

/** A member that had to refute so many suspicions within this time is unsteady, although it is alive. */
export const UNSTEADY = { suspicions: 3, time: 600_000 };

/** The recent refutations of an unsteady member; `null` for any other. */
function unsteadiness(node) {
  const isRefutation = (it) => it.From === "suspected" && it.To === "alive" && it.Time > now() - UNSTEADY.time;
  const entries = node.membership === "alive" ? memberEntries(node.name).filter(isRefutation) : [];
  return entries.length >= UNSTEADY.suspicions ? entries : null;
}

/** A node's state with what the history adds to it. */
export const nodeState = (node) => (unsteadiness(node) ? worst([node.state, "unsteady"]) : node.state);

function ofMember(node) {
  const about = { key: `member ${node.name}`, name: node.name, node };
  if (node.membership === "failed" || node.membership === "suspected") {
    const since = memberSince(node);
    return { ...about, state: node.membership, since, entries: since.entry ? [since.entry] : [] };
  }
  const entries = unsteadiness(node);
  return entries && { ...about, state: "unsteady", since: { time: entries[0].Time, isExact: false }, entries };
}

/** One problem for all failing checks of a node or an instance. */
function ofChecks(node, instance) {
  const failing = (instance ?? node).ownChecks.filter((check) => check.State !== "passing");
  if (!failing.length) {
    return null;
  }
  const isPlanned = (instance?.state ?? node.health) === "maintenance";
  const checks = failing.filter((check) => !isPlanned || check.State === "maintenance");
  checks.sort((a, b) => rank(a.State) - rank(b.State));
  return (
    checks.length > 0 && {
      key: JSON.stringify([node.name, instance?.name]),
      name: `${instance?.service ?? ""} ${node.name}`,
      state: checks[0].State,
      since: checkSince(node, checks[0]),
      node,
      instance,
      checks,
    }
  );
}

/** `wrong`, worst first, and apart from that what is in `maintenance`. */
export function findProblems() {
  const all = [];
  for (const node of cluster.nodes.values()) {
    all.push(ofMember(node));
    // The checks of a failed node no longer run.
    if (node.membership !== "failed") {
      all.push(ofChecks(node));
      node.instances.forEach((instance) => all.push(ofChecks(node, instance)));
    }
  }
  const found = all.filter(Boolean).sort(worstFirst);
  const isPlanned = (it) => it.state === "maintenance";
  return { wrong: found.filter((it) => !isPlanned(it)), maintenance: found.filter(isPlanned) };
}
