// The nodes and services as the agent knows them, and their health. An object is replaced when it changes, so views
// can compare by identity.

import { byName, hostAndPort } from "./format.js";

/** The states of nodes, instances and checks, worst first. */
const STATES = [
  "failed",
  "critical",
  "suspected",
  "unsteady",
  "warning",
  "maintenance",
  "leaving",
  "passing",
  "alive",
  "external",
  "left",
];

export const rank = (state) => STATES.indexOf(state);
export const worst = (states) => states.reduce((a, b) => (rank(b) < rank(a) ? b : a), "passing");
export const worstFirst = (a, b) => rank(a.state) - rank(b.state) || byName(a.name, b.name);

export const cluster = {
  /** The agent that serves the page; `null` until its first response. */
  agent: null,
  /** By name, and in the order of the names. */
  nodes: new Map(),
  /** By lower-case name, as they are looked up. */
  services: new Map(),
  /** How much the token cannot see of each kind: `node`, `service` and `event`. See `Hidden` in `api.js`. */
  hidden: {},
};

/** How much the token cannot see of the agent's history, which has entries about nodes, services and events. */
export function hiddenHistory() {
  const { node, service, event } = cluster.hidden;
  return node === "all" && event === "all" ? "all" : (service || event) && "some";
}

/** Applies additions, changes and removals (`null`) to a map. */
function merged(map, changes, convert) {
  for (const [id, json] of Object.entries(changes)) {
    if (json) {
      map.set(id, convert(id, json));
    } else {
      map.delete(id);
    }
  }
  return map;
}

/** The state that checks give. Maintenance takes an instance out of service on purpose, whatever else they report. */
function healthOf(checks) {
  const states = checks.map((check) => check.State);
  return states.includes("maintenance") ? "maintenance" : worst(states);
}

function nodeOf(name, json) {
  const before = json.Complete ? null : cluster.nodes.get(name);
  const withId = (id, it) => ({ ...it, id });
  const services = merged(before?.services ?? new Map(), json.Services, withId);
  const checks = merged(before?.checks ?? new Map(), json.Checks, withId);
  const checksByInstance = Map.groupBy(checks.values(), (check) => check.ServiceID);
  const ownChecks = checksByInstance.get("") ?? [];
  const health = healthOf(ownChecks);
  const node = {
    name,
    /** Its membership; `state` includes its own checks. */
    membership: json.State,
    state: ["alive", "external"].includes(json.State) && health !== "passing" ? health : json.State,
    health,
    host: json.Address,
    address: hostAndPort(json.Address, json.Port),
    labels: [json.Tags ?? {}, json.Meta].flatMap(labelsOf),
    protocol: json.Protocol,
    isTidings: json.Tidings,
    version: json.Version,
    hostsStore: json.HostsStore,
    holdsReplica: json.HoldsReplica,
    services,
    checks,
    ownChecks,
  };
  node.instances = Array.from(services.values(), (it) => instanceOf(node, it, checksByInstance.get(it.id) ?? []));
  return node;
}

const labelsOf = (pairs) =>
  Object.entries(pairs)
    .filter(([, value]) => value)
    .map((pair) => pair.join("="));

function instanceOf(node, record, ownChecks) {
  const checks = [...ownChecks, ...node.ownChecks];
  return {
    name: record.id,
    service: record.Name,
    node,
    record,
    address: hostAndPort(record.Address || node.host, record.Port),
    tags: record.Tags,
    labels: labelsOf(record.Meta),
    ownChecks,
    checks,
    state: node.membership === "failed" ? "failed" : healthOf(checks),
  };
}

/** How many of these have each state, worst first. */
export function countStates(all) {
  const groups = Array.from(
    Map.groupBy(all, (it) => it.state),
    ([state, some]) => [state, some.length],
  );
  return new Map(groups.sort(([a], [b]) => rank(a) - rank(b)));
}

function serviceOf(instances) {
  const counts = countStates(instances);
  return {
    name: instances[0].service,
    instances: instances.sort((a, b) => worstFirst(a, b) || byName(a.node.name, b.node.name)),
    counts,
    state: worst([...counts.keys()]),
    passing: counts.get("passing") ?? 0,
    tags: [...new Set(instances.flatMap((it) => it.tags))].sort(byName),
  };
}

const serviceKey = (instance) => instance.service.toLowerCase();

/** Applies a response of `/v1/agent/overview`, and rebuilds the services that it affects. */
export function applyNodes({ Complete, Nodes }) {
  if (Complete) {
    cluster.nodes.clear();
    cluster.services.clear();
  }
  const names = new Set(Object.keys(Nodes));
  const instancesThere = () => [...names].flatMap((name) => cluster.nodes.get(name)?.instances ?? []);
  const before = instancesThere();
  const hasNewName = [...names].some((name) => !cluster.nodes.has(name));
  merged(cluster.nodes, Nodes, nodeOf);
  if (hasNewName) {
    cluster.nodes = new Map([...cluster.nodes].sort(([a], [b]) => byName(a, b)));
  }
  const now = Map.groupBy(instancesThere(), serviceKey);
  for (const key of new Set([...before.map(serviceKey), ...now.keys()])) {
    const elsewhere = cluster.services.get(key)?.instances.filter((it) => !names.has(it.node.name)) ?? [];
    const instances = elsewhere.concat(now.get(key) ?? []);
    if (instances.length) {
      cluster.services.set(key, serviceOf(instances));
    } else {
      cluster.services.delete(key);
    }
  }
}

export const serviceNamed = (name) => cluster.services.get(name.toLowerCase());

/** As in the API, the exact name comes first, then any letter case. */
export const nodeNamed = (name) =>
  cluster.nodes.get(name) ?? [...cluster.nodes.values()].find((it) => it.name.toLowerCase() === name.toLowerCase());

/** 0: no instance gets traffic. 1: only instances with a warning do. 2: some are passing. */
export const availability = (service) => (service.passing ? 2 : service.counts.has("warning") ? 1 : 0);

/** The services, worst first: by availability, then by state, then by the share of passing instances. */
export function sortedServices() {
  const share = (it) => it.passing / it.instances.length;
  const order = (a, b) =>
    availability(a) - availability(b) || rank(a.state) - rank(b.state) || share(a) - share(b) || byName(a.name, b.name);
  return [...cluster.services.values()].sort(order);
}
