// What is wrong: the problems that the agent reports, such as a missing store, and those of members and checks.

import { ApiError, elsewhere, get, pause } from "./api.js";
import { availability, cluster, rank, serviceNamed, worst, worstFirst } from "./cluster.js";
import { redraw } from "./dom.js";
import { connection } from "./feed.js";
import { checkSince, memberEntries, memberSince, now } from "./history.js";

/** A member that had to refute so many suspicions within this time is unsteady, although it is alive. */
export const UNSTEADY = { suspicions: 3, time: 600_000 };

const POLL_INTERVAL = 3000;
/** The agent takes up to 7 s to give up on an unreachable etcd. */
const POLL_TIMEOUT = 20_000;

/** The latest response of `/v1/agent/problems`, which lists the store first. */
let findings = [];
let hasPolled = false;

/** What to do if the cluster uses etcd, but some agent does not. */
export const etcdAdvice = () => findings.find((it) => it.trouble === "store-not-configured")?.advice;

/** Until the agent has responded once, an empty list of problems proves nothing. */
export const isChecking = () => !hasPolled;

/** The replicas' report; `null` if the store is not replicated, or the report is not available to this page. */
let replication = null;
export const storeReplication = () => replication;

async function readReplication() {
  if (elsewhere || connection.error || ![...cluster.nodes.values()].some((node) => node.holdsReplica)) {
    return null;
  }
  try {
    return (await get("/v1/control/store-status", { timeout: POLL_TIMEOUT })).replication;
  } catch {
    // The token lacks operator:read, or the control API is off. The list of problems still reports an outage.
    return null;
  }
}

export async function followAgentProblems() {
  for (;;) {
    try {
      findings = connection.error ? findings : await get("/v1/agent/problems", { timeout: POLL_TIMEOUT });
    } catch (error) {
      // The feed reports an outage, and the page keeps its last state. A 0.2.0 gateway rejects this route.
      findings = error instanceof ApiError && error.status < 500 ? [] : findings;
    }
    replication = await readReplication();
    hasPolled = true;
    redraw();
    await pause(POLL_INTERVAL);
  }
}

function ofFinding(finding) {
  const storeWarnings = [
    "store-degraded",
    "store-diverged-copy",
    "store-stray",
    "store-not-shared",
    "store-slow-disk",
    "store-slow-link",
    "store-backup-space",
  ];
  const localWarnings = ["restart-required", "reload-failed", "recursor", "handler", "watch", "log-file"];
  const catalogWarnings = ["catalog-share", "catalog-filling"];
  const isWarning = ["access", ...catalogWarnings, ...localWarnings, ...storeWarnings].includes(finding.trouble);
  return { key: `finding ${finding.trouble}`, state: isWarning ? "warning" : "critical", finding };
}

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

/**
 * The lowest availability among the services that a problem affects, so that outages are listed first.
 * @param {{state: string, node: {instances: {service: string}[]}, instance?: {service: string}}} problem
 * @returns {number}
 */
function impactOf({ state, node, instance }) {
  const affected = ["suspected", "unsteady"].includes(state) ? [] : instance ? [instance] : node.instances;
  return affected.reduce((lowest, it) => Math.min(lowest, availability(serviceNamed(it.service))), 2);
}

/** `wrong` has the agent's own findings and then the rest, worst first. Planned work is in `maintenance`. */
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
  const found = all.filter(Boolean).map((it) => ({ ...it, impact: impactOf(it) }));
  const isFailed = (it) => Number(it.state === "failed");
  found.sort((a, b) => isFailed(b) - isFailed(a) || a.impact - b.impact || worstFirst(a, b));
  const isPlanned = (it) => it.state === "maintenance";
  const wrong = [...findings.map(ofFinding), ...found.filter((it) => !isPlanned(it))];
  return { wrong, maintenance: found.filter(isPlanned) };
}
