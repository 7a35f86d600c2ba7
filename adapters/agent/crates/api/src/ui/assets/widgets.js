// The parts that several views have.

import { token } from "./api.js";
import { h, redraw } from "./dom.js";
import { clock, duration, listed, number } from "./format.js";
import { now } from "./history.js";
import { filterValue, href, setFilter } from "./routes.js";

/** Rows that a list starts with, and adds when its end comes into view. */
const PAGE_ROWS = 100;

/** A short word fits any line of a sentence. */
const fitting = (text) => text.length <= 20 && "short";

/** Text from an agent or a user. It stays in one piece, and its writing direction does not affect its neighbours. */
export const word = (text) => h("span.word", { class: fitting(text) }, text);
export const link = (target, text) => h("a.word", { href: target, class: fitting(text) }, text);
export const nodeLink = (name) => link(href.node(name), name);
export const nodeLinks = (names, max) => listed(names.map(nodeLink), max);
export const serviceLink = (name) => link(href.service(name), name);
export const badge = (state, text = state) => h("span.state", { class: state }, text);
export const button = (text, onclick, attributes) => h("button", { type: "button", onclick, ...attributes }, text);
export const field = (label, input) => h("label.field", h("span", label), input);
export const failure = (...text) => h("p.failure", { role: "alert" }, text);
export const empty = (...content) => h("div.empty", content);
export const dotted = (...parts) => parts.filter(Boolean).map((it, i) => [i > 0 && " · ", it]);

/**
 * Explains that things such as "events" are missing because of the ACLs.
 * @param {"all" | "some"} hidden
 * @param {string} things
 */
export function hiddenText(hidden, things) {
  if (token.get() === null) {
    return `Sign in to see ${hidden === "all" ? "" : "all "}${things}.`;
  }
  return `Your token ${hidden === "all" ? "cannot see any" : "can see only some"} ${things}.`;
}

/**
 * Stands in for an empty list. It makes the `claim` that there are no such things only if none are hidden.
 * @param {import("./api.js").Hidden} hidden
 * @param {string} things
 * @param {string} claim
 */
export function emptyUnlessHidden(hidden, things, claim) {
  return empty(hidden ? [hidden === "some" && "None are visible to you. ", hiddenText(hidden, things)] : claim);
}

/**
 * Qualifies the counts of a list that may be incomplete.
 * @param {import("./api.js").Hidden} hidden
 */
export const visibleOnly = (hidden) => hidden && "showing only what you have access to";

export const time = (at) => h("time", { datetime: new Date(at).toISOString() }, clock(at));

/** How long a state has lasted. */
export function lasting({ time: at, isExact }) {
  const title = isExact ? `since ${clock(at)}` : `since ${clock(at)} or earlier; the exact start time is unknown`;
  return h("span.lasting", { title }, `for ${isExact ? "" : "at least "}${duration(now() - at)}`);
}

export function heading(title, facts, parent) {
  return h(
    "header.heading",
    parent && h("p.small", parent, h("span.soft", " /")),
    h("h1", { tabindex: -1 }, title),
    facts && h("p.soft", facts),
  );
}

/** `kind` has its classes, such as `.c7` for seven twelfths of the width. */
export function card(kind, title, aside, ...content) {
  return h(
    `section.card${kind}`,
    { key: kind + title, "aria-label": title },
    h("header", h("h2", title), aside && h("div.soft.small", aside)),
    content,
  );
}

/** Tags, as links if there is a `target` for them. Beyond `max` they are counted. */
export function tagList(tags, target, max = 6) {
  const tag = (text) => (target ? h("a.tag", { href: target(text) }, text) : h("span.tag", text));
  const rest = tags.slice(max);
  return h(
    "span.tags",
    tags.slice(0, max).map(tag),
    rest.length > 0 && h("span.soft.small", { title: rest.join(", ") }, `+${number(rest.length)}`),
  );
}

/** The shares of states as a bar. */
export function healthBar(counts) {
  const label = Array.from(counts, ([state, n]) => `${n} ${state}`).join(", ");
  const part = ([state, n]) => h("i", { class: state, style: { "flex-grow": n } });
  return h("span.health", { role: "img", "aria-label": label, title: label }, [...counts].reverse().map(part));
}

/** Roles are explicit: rows are CSS grids, which some browsers no longer expose as a table. */
export function table(kind, columns, rows) {
  const head = columns.map((text) => h("th", { role: "columnheader", scope: "col" }, text));
  return h(
    `table${kind}`,
    { role: "table" },
    h("thead", { role: "rowgroup" }, h("tr", { role: "row" }, head)),
    h("tbody", { role: "rowgroup" }, rows),
  );
}

export const row = (key, ...cells) =>
  h(
    "tr",
    { key, role: "row" },
    cells.map((it) => h("td", { role: "cell" }, it)),
  );

/** Limits a long list. Returns a function from all items to those that are `shown`, and a button for `more`. */
export function pager(signal) {
  let limit = PAGE_ROWS;
  const grow = () => {
    limit += PAGE_ROWS;
    redraw();
  };
  const observer = new IntersectionObserver((all) => all.some((it) => it.isIntersecting) && grow(), {
    rootMargin: "600px",
  });
  signal.addEventListener("abort", () => observer.disconnect());
  const mounted = (element) => {
    // Observing again reports an element that has stayed in view.
    observer.disconnect();
    observer.observe(element);
  };
  return (items) => ({
    shown: items.slice(0, limit),
    more:
      items.length > limit &&
      h("p.more", { key: limit, mounted }, button(`Show more (${number(items.length - limit)} left)`, grow)),
  });
}

export function textFilter(label, placeholder) {
  const oninput = (event) => setFilter("q", event.target.value);
  return h("input", { type: "search", name: "q", "aria-label": label, placeholder, value: filterValue("q"), oninput });
}

/** Buttons that choose one value of a filter, or none. `counts` maps the values to their numbers. */
export function choiceFilter(name, label, counts) {
  const chosen = filterValue(name);
  // A choice that no longer occurs must stay visible, or the list would be empty for no apparent reason.
  const choices = chosen && !counts.has(chosen) ? [...counts, [chosen, 0]] : [...counts];
  const choice = (value, ...text) =>
    button(text, () => setFilter(name, value), { key: value, "aria-pressed": String(value === chosen) });
  return h(
    "div.choices",
    { role: "group", "aria-label": label },
    choice("", "all"),
    choices.map(([value, n]) => choice(value, value, " ", h("b", { class: name === "state" && value }, number(n)))),
  );
}

export function tagFilter(tags) {
  const chosen = filterValue("tag");
  const options = [...new Set([...tags, chosen])].filter(Boolean);
  const option = (value, text) => h("option", { key: value, value, selected: value === chosen }, text);
  const onchange = (event) => setFilter("tag", event.target.value);
  return (
    options.length > 0 &&
    h(
      "select",
      { name: "tag", "aria-label": "Tag", onchange },
      option("", "any tag"),
      options.map((it) => option(it, it)),
    )
  );
}

/** Whether a filter is unset, or has one of these values. */
export function chooser(name) {
  const chosen = filterValue(name);
  return (...values) => !chosen || values.flat().includes(chosen);
}

export function noMatch(what) {
  return empty(
    `No ${what} match the filters. `,
    button("Clear filters", () => ["q", "tag", "state", "kind"].forEach((it) => setFilter(it, ""))),
  );
}

let copied = null;

async function copy(text, code) {
  getSelection().selectAllChildren(code);
  // Without HTTPS there is no `navigator.clipboard`.
  const isDone = await navigator.clipboard?.writeText(text).then(
    () => true,
    () => false,
  );
  copied = isDone || document.execCommand("copy") ? text : null;
  redraw();
  setTimeout(() => {
    copied = null;
  }, 2000);
}

/** A command with a button that copies it. */
export function command(text) {
  const onclick = (event) => copy(text, event.currentTarget.previousSibling);
  // Lines break at spaces, and before the parts of a path.
  const parts = (it) => it.split(/(?<=\w)(?=[/?])/).map((part, i) => [i > 0 && h("wbr"), h("span", part)]);
  const words = text.split(" ").map((it, i) => [i > 0 && " ", parts(it)]);
  return h(
    "div.command",
    h("code", { tabindex: 0 }, words),
    button(copied === text ? "Copied" : "Copy", onclick, { "aria-label": `Copy ${text}` }),
  );
}
