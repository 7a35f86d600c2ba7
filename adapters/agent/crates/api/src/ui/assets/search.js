// One search over services, nodes, tags, addresses and keys: a combobox that `/` reaches.

import { elsewhere, token } from "./api.js";
import { cluster } from "./cluster.js";
import { h, redraw } from "./dom.js";
import { byName, count, matcher } from "./format.js";
import { nodeState } from "./problems.js";
import { href } from "./routes.js";
import { allKeys } from "./store.js";
import { badge, word } from "./widgets.js";

/** Results of each kind. */
const RESULTS_MAX = 5;

/** `keys`: read once for each search; `null` before that. */
const search = { text: "", isOpen: false, chosen: 0, keys: null, keysError: null };

function candidates() {
  const [services, nodes] = [[...cluster.services.values()], [...cluster.nodes.values()]];
  const instances = services.flatMap((it) => it.instances);
  const tags = (all, view, what) =>
    Array.from(
      Map.groupBy(all, (it) => it),
      ([name, some]) => ({ name, note: count(some.length, what), target: () => href.view(view, { tag: name }) }),
    );
  return {
    service: services.map(({ name, state }) => ({ name, state, target: () => href.service(name) })),
    node: nodes.map((it) => ({
      name: it.name,
      state: nodeState(it),
      note: it.address,
      also: it.address,
      target: () => href.node(it.name),
    })),
    instance: instances.map(({ name, state, address, service, node, labels }) => ({
      name,
      state,
      note: `${node.name}, ${address}`,
      also: [address, ...labels],
      target: () => href.service(service, `${name} ${node.name}`),
    })),
    tag: [
      ...tags(
        services.flatMap((it) => it.tags),
        "services",
        "service",
      ),
      ...tags(
        nodes.flatMap((it) => it.labels),
        "nodes",
        "node",
      ),
    ],
    key: (search.keys ?? []).map((name) => ({ name, target: () => href.key(name) })),
  };
}

/** The best results of each kind, exact names first, and the number of the others. */
function results() {
  const [matches, text] = [matcher(search.text), search.text.trim().toLowerCase()];
  const closeness = ({ name }) => (name.toLowerCase() === text ? 0 : name.toLowerCase().startsWith(text) ? 1 : 2);
  const kinds = Object.entries(candidates()).map(([kind, all]) => {
    const found = all
      .filter((it) => matches(it.name, it.also ?? []))
      .map((it) => ({ ...it, kind, closeness: closeness(it) }));
    return found.sort((a, b) => a.closeness - b.closeness || byName(a.name, b.name));
  });
  const shown = kinds
    .flatMap((all) => all.slice(0, RESULTS_MAX))
    .sort((a, b) => (b.closeness === 0) - (a.closeness === 0));
  return { shown, more: kinds.flat().length - shown.length };
}

async function loadKeys() {
  Object.assign(search, { keys: [], keysError: null });
  try {
    search.keys = await allKeys();
  } catch (error) {
    // 501: the cluster has no store.
    search.keysError = error.status === 501 ? null : error;
  }
  redraw();
}

function oninput(event) {
  Object.assign(search, { text: event.target.value, isOpen: true, chosen: 0 });
  if (!search.keys && !elsewhere) {
    loadKeys();
  }
}

function close() {
  Object.assign(search, { text: "", isOpen: false, keys: null });
  document.getElementById("search").blur();
}

function go(result) {
  close();
  location.hash = result.target();
}

function onKey(event, shown) {
  const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (step && shown.length) {
    event.preventDefault();
    search.chosen = (search.chosen + step + shown.length) % shown.length;
    document.getElementById(`result-${search.chosen}`)?.scrollIntoView({ block: "nearest" });
  } else if (event.key === "Enter" && shown[search.chosen]) {
    go(shown[search.chosen]);
  } else if (event.key === "Escape") {
    close();
  }
}

export function searchBox() {
  const isOpen = search.isOpen && search.text.trim() !== "";
  const { shown, more } = isOpen ? results() : { shown: [] };
  const option = (it, i) =>
    h(
      "li",
      { id: `result-${i}`, role: "option", "aria-selected": String(i === search.chosen), onclick: () => go(it) },
      h("span.soft.small", it.kind),
      h("span", word(it.name), it.note && [" ", h("span.word.soft.small", it.note)]),
      it.state && badge(it.state),
    );
  const notes = [
    !shown.length && (token.wouldHelp ? "No matches in the data visible to you." : "No matches."),
    more > 0 && `${count(more, "more match", "more matches")}.`,
    search.keysError && `Could not search keys: ${search.keysError.message}`,
  ].filter(Boolean);
  return h(
    "div.search",
    { role: "search" },
    h("input", {
      id: "search",
      type: "search",
      role: "combobox",
      placeholder: "Search",
      autocomplete: "off",
      spellcheck: "false",
      "aria-label": "Search services, nodes, tags, addresses and keys",
      "aria-keyshortcuts": "/",
      "aria-autocomplete": "list",
      "aria-expanded": String(isOpen),
      "aria-controls": "results",
      "aria-activedescendant": shown[search.chosen] && `result-${search.chosen}`,
      value: search.text,
      oninput,
      onkeydown: (event) => onKey(event, shown),
      onfocus: () => {
        search.isOpen = true;
      },
      onblur: () => {
        search.isOpen = false;
      },
    }),
    h("kbd", { "aria-hidden": "true" }, "/"),
    // A press on a result must not take the focus, which would close the list before the click.
    h(
      "div.results",
      { hidden: !isOpen, onmousedown: (event) => event.preventDefault() },
      h("ul", { id: "results", role: "listbox", "aria-label": "Results" }, shown.map(option)),
      h("p.soft.small", { role: "status" }, isOpen && notes.join(" ")),
    ),
  );
}

document.addEventListener("keydown", (event) => {
  const isTyping = event.target.closest?.("input, textarea, select");
  if (event.key === "/" && !isTyping && !event.ctrlKey && !event.metaKey) {
    event.preventDefault();
    document.getElementById("search")?.focus();
  }
});
