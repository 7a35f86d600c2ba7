// The agent's record of the last hour, and what follows from it: since when a state lasts, and when it lasted.

export const HOUR = 3_600_000;
/** An agent learns the checks of a node within this time of learning the node. They may be much older. */
const SYNC_TIME = 15_000;

export const record = {
  /** Oldest first. */
  entries: [],
  /** For each kind of entry, the time from which none is missing. */
  since: {},
  byMember: new Map(),
  byCheck: new Map(),
};

let clockOffset = 0;
let stoppedAt = null;

/** The agent's time, in which all entries are dated. The browser's clock may differ. */
export const now = () => stoppedAt ?? Date.now() + clockOffset;

export function setClock(time) {
  clockOffset = time - Date.now();
  stoppedAt = null;
}

/** Without contact to the agent, no state is known to last any longer. */
export function stopClock(time) {
  stoppedAt = time;
}

const checkKey = (node, id) => `${node.length}:${node}${id}`;
const isAboutMember = (entry) => entry.Kind === "join" || entry.Kind === "member";

/** Applies a response of `/v1/agent/overview`. The page drops what the agent has dropped, and so is bounded too. */
export function applyHistory({ Complete, History, HistorySince }) {
  const all = Complete ? History : record.entries.concat(History);
  record.since = HistorySince;
  const start = now() - HOUR;
  record.entries = all.filter((it) => it.Time >= Math.max(start, HistorySince[it.Kind]));
  record.byMember = Map.groupBy(record.entries.filter(isAboutMember), (it) => it.Node);
  const checks = record.entries.filter((it) => it.Kind === "check");
  record.byCheck = Map.groupBy(checks, (it) => checkKey(it.Node, it.CheckID));
}

/** The time from which the record has all entries of these kinds. */
export const completeSince = (...kinds) => Math.max(now() - HOUR, ...kinds.map((kind) => record.since[kind]));

export const memberEntries = (name) => record.byMember.get(name) ?? [];
export const checkEntries = (node, id) => record.byCheck.get(checkKey(node, id)) ?? [];

/** When a member got its state. Unless `isExact`, that may have been earlier. */
export function memberSince(node) {
  const entry = memberEntries(node.name).at(-1);
  if (entry?.To !== node.membership) {
    return { time: completeSince("join", "member"), isExact: false };
  }
  return { time: entry.Time, isExact: entry.Kind === "member", entry };
}

/** The same for a check. */
export function checkSince(node, check) {
  const entry = checkEntries(node.name, check.id).at(-1);
  if (entry?.To !== check.State) {
    return { time: completeSince("check"), isExact: false };
  }
  const arrival = memberEntries(node.name).findLast((it) => it.Time <= entry.Time && it.From !== "suspected");
  const wasSynced = entry.Time - (arrival?.Time ?? record.since.check) < SYNC_TIME;
  return { time: entry.Time, isExact: entry.From !== null || !wasSynced };
}

/** The periods from `start` until now, each with its state. `state` is the current one. */
export function periods(entries, state, start) {
  const changes = entries.filter((it) => it.Time >= start);
  const starts = [[start, changes.length ? changes[0].From : state], ...changes.map((it) => [it.Time, it.To])];
  const all = starts.map(([from, state], i) => ({ from, to: starts[i + 1]?.[0] ?? now(), state }));
  return all.filter((it) => it.state);
}
