// The web UI uses the same API as all other clients.

import { $, Refused, chosen, count, get, make } from "./api.js";
import { keys, sessions } from "./store.js";

/** Nodes whose services are counted at once: each takes one request. */
const COUNTED = 40;
/** The poll interval, in milliseconds. */
const PAUSE = 3000;

/** The worse of two states. */
function worse(a, b) {
  const order = ["passing", "warning", "critical"];
  return order.indexOf(a) < order.indexOf(b) ? b : a;
}

/** The check that shows whether a node is alive. */
const MEMBERSHIP = "serfHealth";

/** The worst state of these checks. On a failed node they show the last known results. */
function worst(checks) {
  const failed = checks.some((it) => it.CheckID === MEMBERSHIP && it.Status === "critical");
  return failed ? "failed" : checks.map((it) => it.Status).reduce(worse, "passing");
}

/** A state; maintenance is a check that is critical. */
const state = (status, words = status) => make("span", words, { class: status });
const link = (kind, name) => make("a", name, { href: `#/${kind}/${encodeURIComponent(name)}` });
const address = (host, port) => (port ? `${host.includes(":") ? `[${host}]` : host}:${port}` : host);
const meta = (pairs) =>
  Object.entries(pairs ?? {}).filter(([, value]) => value).map(([key, value]) => `${key}=${value}`).join(", ");

/** The state of an instance with these checks, those of its node among them. */
function ofInstance(checks) {
  const it = worst(checks);
  return it === "failed" ? state(it, "node failed") : state(it);
}

/** The state of one check. Checks on a failed node no longer run. */
function ofCheck(it, checks) {
  const stale = it.CheckID !== MEMBERSHIP && worst(checks) === "failed";
  return stale ? state("stale", `was ${it.Status}`) : state(it.Status);
}

/** What is not passing, by node: few, where all is well. */
async function problems() {
  const lists = await Promise.all(["warning", "critical"].map((it) => get(`/v1/health/state/${it}`)));
  const found = new Map();
  for (const check of lists.flat()) {
    const all = found.get(check.Node) ?? [];
    all.push(check);
    found.set(check.Node, all);
  }
  return found;
}

/** A node's health: failed, or the state and number of its worst checks. */
function ofNode(checks = []) {
  const it = worst(checks);
  const alike = checks.filter((check) => check.Status === it).length;
  return state(it, alike ? `${count(alike, "check")} ${it}` : it);
}

/** A service's instance counts by state, the worst first. */
function ofService(told) {
  const failed = told.Failed === 1 ? "on a failed node" : "on failed nodes";
  const words = { Failed: failed, Critical: "critical", Warning: "warning", Passing: "passing" };
  const there = Object.keys(words).filter((it) => told[it] > 0);
  return there.flatMap((it) => [state(it.toLowerCase(), `${told[it]} ${words[it]}`), " "]);
}

async function services() {
  const all = await get("/v1/health/services");
  const { shown, more } = chosen(Object.keys(all));
  return {
    title: "Services",
    facts: count(Object.keys(all).length, "service"),
    head: ["Service", "Instances", "Tags"],
    rows: shown.map((name) => [link("services", name), ofService(all[name]), all[name].Tags.join(", ")]),
    more,
    find: true,
  };
}

async function nodes() {
  const [all, bad] = await Promise.all([get("/v1/catalog/nodes"), problems()]);
  const of = new Map(all.map((node) => [node.Node, node]));
  const { shown, more } = chosen([...of.keys()]);
  const counts = await Promise.all(shown.slice(0, COUNTED).map(async (name) => {
    const told = await get(`/v1/catalog/node-services/${encodeURIComponent(name)}`);
    return told?.Services?.length ?? 0;
  }));
  const counted = (i) => (i in counts ? count(counts[i], "service") : "");
  return {
    title: "Nodes",
    facts: count(all.length, "node"),
    head: ["Node", "Health", "Address", "Services"],
    rows: shown.map((name, i) => [link("nodes", name), ofNode(bad.get(name)), of.get(name).Address, counted(i)]),
    more,
    find: true,
  };
}

/** A check as a row: its name, its state, and what it printed. */
const check = (it, _, all) => [it.Name || it.CheckID, ofCheck(it, all), it.ServiceName, make("pre", it.Output)];

async function service(name) {
  const all = await get(`/v1/health/service/${encodeURIComponent(name)}`);
  const rows = all.flatMap(({ Node, Service, Checks }) => {
    const about = [Service.Tags?.join(", "), meta(Service.Meta)].filter(Boolean).join("; ");
    return [
      [make("b", Service.ID), ofInstance(Checks), [link("nodes", Node.Node), make("br"),
        address(Service.Address || Node.Address, Service.Port)], about],
      ...Checks.map((it) => [make("small", it.Name || it.CheckID), ofCheck(it, Checks), "", make("pre", it.Output)]),
    ];
  });
  const facts = count(all.length, "instance");
  return { title: name, facts, head: ["Instance and its checks", "Health", "Where", "About"], rows };
}

async function node(name) {
  const path = encodeURIComponent(name);
  const [told, checks] = await Promise.all([
    get(`/v1/catalog/node-services/${path}`), get(`/v1/health/node/${path}`),
  ]);
  if (!told) {
    return { title: name, facts: "this node is not in the catalog", head: [], rows: [] };
  }
  const about = meta(told.Node.Meta);
  const failed = worst(checks) === "failed" && "this node has failed";
  const rows = (told.Services ?? []).map((it) => {
    // What is wrong with the node is wrong with all that is on it.
    const own = checks.filter((check) => check.ServiceID === it.ID || !check.ServiceID);
    const where = address(it.Address || told.Node.Address, it.Port);
    return [[link("services", it.Service), ` ${it.ID}`], ofInstance(own), where, (it.Tags ?? []).join(", ")];
  });
  return {
    title: name,
    facts: [failed, told.Node.Address, count(rows.length, "service"), about].filter(Boolean).join("; "),
    head: ["Service, check", "Health", "Where", "Tags, output"],
    rows: [...rows, ...checks.map(check)],
  };
}

/** The views: what is shown of all, or of one with a name. */
const VIEWS = {
  services: (name) => (name ? service(name) : services()),
  nodes: (name) => (name ? node(name) : nodes()),
  kv: (name, note) => keys(name, look, note),
  sessions: (name) => sessions(name, look),
};

/** Parses the route: `#/services` or `#/nodes/NAME`, optionally after a data centre. */
function wanted() {
  const parts = location.hash.split("/").slice(1).map(decodeURIComponent);
  const at = parts.findIndex((part) => part in VIEWS);
  if (at < 0) {
    return ["services", ""];
  }
  const [kind, ...name] = parts.slice(at);
  // Only keys have slashes in their names.
  return [kind, kind === "kv" ? name.join("/") : name[0] ?? ""];
}

/** Replaces what has changed, and preserves the user's position. */
function replace(place, children) {
  const now = place.cloneNode(false);
  now.append(...children);
  if (place.isEqualNode(now)) {
    return;
  }
  const at = place.contains(document.activeElement) ? document.activeElement : null;
  place.replaceChildren(...now.childNodes);
  if (at) {
    [...place.querySelectorAll("a, button")].find((it) => it.isEqualNode(at))?.focus();
  }
}

function show({ title, facts, head, rows, more = 0, find = false, body = null }) {
  replace($("title"), [title].flat());
  replace($("facts"), [facts].flat());
  $("find-line").hidden = !find;
  replace($("head"), [make("tr", head.map((it) => make("th", it, { scope: "col" })))]);
  replace($("rows"), rows.map((row) => make("tr", row.map((it) => make("td", it)))));
  $("more").textContent = more > 0 ? `${more} more: look for a part of the name` : "";
  // Do not replace it while the user is typing.
  if ($("body").firstChild !== body) {
    $("body").replaceChildren(...(body ? [body] : []));
  }
}

let looks = 0;
let again;

async function look(note = "") {
  clearTimeout(again);
  // Discard a late response if the user has navigated elsewhere.
  const current = ++looks;
  let trouble = null;
  try {
    const [kind, name] = wanted();
    const [view, self] = await Promise.all([VIEWS[kind](name, note), get("/v1/agent/self")]);
    if (current !== looks) {
      return;
    }
    $("agent").textContent = `${self.Config.NodeName}, ${self.Config.Datacenter}, version ${self.Config.TidingsVersion}`;
    for (const it of Object.keys(VIEWS)) {
      $(`to-${it}`).toggleAttribute("aria-current", it === kind);
    }
    show(view);
    $("ask").hidden = true;
  } catch (error) {
    trouble = error;
  }
  if (current !== looks) {
    return;
  }
  $("trouble").hidden = !trouble;
  $("trouble").textContent = trouble ? `Not up to date: ${trouble.message}` : "";
  $("ask").hidden = !(trouble instanceof Refused);
  again = setTimeout(() => document.hidden || look(), PAUSE);
}

$("ask").addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem("token", $("token").value);
  look();
});
$("find").addEventListener("input", () => look());
window.addEventListener("hashchange", () => {
  $("find").value = "";
  look();
});
document.addEventListener("visibilitychange", () => document.hidden || look());
look();
