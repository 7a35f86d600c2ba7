// States over time, a row for each node or instance. It is made of HTML, so its text keeps its size at any width.

import { cluster, rank } from "./cluster.js";
import { h } from "./dom.js";
import { byName, clock, count, duration, number } from "./format.js";
import { HOUR, checkEntries, completeSince, memberEntries, now, periods, record } from "./history.js";
import { nodeState } from "./problems.js";
import { href } from "./routes.js";
import { card, link, nodeLink } from "./widgets.js";

/** Rows with incidents; further ones share a row. */
const ROWS_MAX = 10;
/** If more members than this have merely joined, they get no rows: usually it is this agent that has joined them. */
const JOINS_MAX = 3;
/** So many instances have a row each in any case. */
const FEW_INSTANCES = 5;
/** Positions for the marks of events; those at one position share a mark. */
const MARKS = 100;

const isIncident = (period) => period.state !== "alive" && period.state !== "passing";

/** Lengths of the axis, and the distances of its ticks, in minutes. A young record is stretched to fill one of them. */
const AXES = [
  [5, 1],
  [10, 2],
  [20, 5],
  [40, 10],
  [60, 15],
];

function axis(start) {
  const end = now();
  const fitting = AXES.find(([minutes]) => minutes * 60_000 >= end - start) ?? AXES.at(-1);
  const [length, step] = fitting.map((minutes) => minutes * 60_000);
  return { end, length, step, at: (time) => Math.max(0, 100 - ((end - time) / length) * 100) };
}

/** Round times, except where they would collide with "now". */
function ticks({ end, length, step, at }) {
  const times = Array.from({ length: length / step }, (_, i) => (Math.floor(end / step) - i) * step);
  const tick = (time) => h("span", { style: { left: `${at(time).toFixed(2)}%` } }, clock(time).slice(0, 5));
  return h(
    "div.ticks",
    { "aria-hidden": "true" },
    times.filter((time) => at(time) < 80).map(tick),
    h("span.now", "now"),
  );
}

const described = (period) => `${period.state} from ${clock(period.from)} for ${duration(period.to - period.from)}`;

function track(scale, all) {
  const bar = (period) => {
    const [left, right] = [scale.at(period.from), 100 - scale.at(period.to)];
    // Anchored at its end, so that the minimum width of a short period never reaches into the future.
    const style = { right: `${right.toFixed(2)}%`, width: `${(100 - right - left).toFixed(2)}%` };
    return h("i", { class: period.state, style, title: described(period) });
  };
  const incidents = all.filter(isIncident);
  const label = incidents.length ? incidents.slice(-5).map(described).join("; ") : "no incidents";
  // The worst is drawn last, on top.
  const layer = (period) => (isIncident(period) ? rank(period.state) : Infinity);
  return h(
    "div.track",
    { role: "img", "aria-label": label },
    all.toSorted((a, b) => layer(b) - layer(a) || 0).map(bar),
  );
}

function marks(scale) {
  const events = record.entries.filter((it) => it.Kind === "event" && it.Time >= scale.end - scale.length);
  const mark = (some) => {
    const last = some.at(-1);
    const prefix = some.length > 1 ? `${count(some.length, "event")}, latest: ` : "";
    const title = `${prefix}${last.Name} at ${clock(last.Time)}`;
    return h("i", { title, style: { left: `${scale.at(last.Time).toFixed(2)}%` } });
  };
  const groups = Map.groupBy(events, (it) => Math.floor((it.Time / scale.length) * MARKS));
  return events.length > 0 && h("div.marks", { "aria-hidden": "true" }, Array.from(groups.values(), mark));
}

/** Each of `rows` has a `name`, a `label`, its current `state`, its `periods`, and whether it `isNotable`. */
function chart(kind, title, start, rows, base) {
  const scale = axis(start);
  const latest = (it) => it.periods.findLast(isIncident);
  const notable = rows.filter((it) => it.isNotable).map((it) => ({ ...it, at: latest(it)?.from ?? 0 }));
  notable.sort((a, b) => rank(a.state) - rank(b.state) || b.at - a.at || byName(a.name, b.name));
  const [own, further] = [notable.slice(0, ROWS_MAX), notable.slice(ROWS_MAX)];
  const quiet = rows.filter((it) => !it.isNotable);
  const shared = (some) => ({
    from: Math.min(...some.map((it) => it.periods[0]?.from ?? scale.end)),
    to: scale.end,
    state: base,
  });
  const line = (key, label, all) => h("div.line", { key }, h("div.label", label), track(scale, all));
  const events = marks(scale);
  // A leave has one colour from its beginning.
  const states = new Set(
    notable.flatMap((it) => it.periods.filter(isIncident).map((period) => period.state.replace("leaving", "left"))),
  );
  const isYoung = start > scale.end - HOUR + 5000;
  return card(
    `${kind}.history`,
    title,
    `as seen by ${cluster.agent.Name}${isYoung ? `; history starts at ${clock(start)}` : ""}`,
    h(
      "div.timeline",
      events,
      own.map((it) => line(`row ${it.name}`, it.label, it.periods)),
      further.length > 0 &&
        line("further", `${number(further.length)} more`, [
          shared(further),
          ...further.flatMap((it) => it.periods.filter(isIncident)),
        ]),
      quiet.length > 0 && line("quiet", quietLabel(quiet, own), [shared(quiet)]),
      ticks(scale),
      h(
        "ul.legend",
        { "aria-hidden": "true" },
        [base, ...[...states].sort((a, b) => rank(b) - rank(a))].map((state) =>
          h("li", h("i", { class: state }), state),
        ),
        events && h("li", h("i.event"), "event"),
        h("li", h("i.unknown"), "no data"),
      ),
    ),
  );
}

function quietLabel(quiet, own) {
  if (quiet.length === 1) {
    return quiet[0].label;
  }
  return own.length ? count(quiet.length, "other") : `all ${number(quiet.length)}`;
}

function memberRow(name, start) {
  const node = cluster.nodes.get(name);
  const all = periods(memberEntries(name), node?.membership, start);
  // One that left before the record began has no part in this hour.
  const isPast = all.every((it) => it.state === "left");
  return (
    !isPast && {
      name,
      label: nodeLink(name),
      state: node ? nodeState(node) : "left",
      periods: all,
      isNotable: all.some(isIncident),
    }
  );
}

/** Of all members, or of the one with this name. */
export function memberTimeline(kind, title, only) {
  const start = completeSince("member");
  const members = [...cluster.nodes.values()].filter((it) => it.membership !== "external").map((it) => it.name);
  const names = only ? [only] : [...new Set([...members, ...record.byMember.keys()])];
  const rows = names.map((name) => memberRow(name, start)).filter(Boolean);
  const joined = rows.filter((it) => !it.isNotable && it.periods[0].from > start + 15_000);
  if (joined.length <= JOINS_MAX) {
    joined.forEach((it) => {
      it.isNotable = true;
    });
  }
  return rows.length > 0 && chart(kind, title, start, rows, "alive");
}

/** Of instances: their checks, those of their nodes, and failures of the nodes. */
export function instanceTimeline(kind, title, instances) {
  const start = completeSince("check", "member");
  // Checks that are removed, as after maintenance, are in the record only.
  const recorded = Map.groupBy(
    Array.from(record.byCheck.values(), (all) => all.at(-1)),
    (it) => it.Node,
  );
  const rowOf = ({ name, service, state, node, checks, record: { RegisteredAt } }) => {
    const from = Math.min(Math.max(start, RegisteredAt / 1000), now());
    const past = (recorded.get(node.name) ?? []).filter((it) => !it.ServiceID || it.ServiceID === name);
    const ids = new Set([...checks.map((it) => it.id), ...past.map((it) => it.CheckID)]);
    const incidents = [...ids]
      .flatMap((id) => periods(checkEntries(node.name, id), node.checks.get(id)?.State, from))
      .concat(periods(memberEntries(node.name), node.membership, from).filter((it) => it.state === "failed"))
      .filter(isIncident);
    return {
      name: `${node.name} ${name}`,
      label: link(href.node(node.name), name === service ? node.name : `${node.name} ${name}`),
      state,
      periods: [{ from, to: now(), state: "passing" }, ...incidents],
      isNotable: incidents.length > 0 || instances.length <= FEW_INSTANCES,
    };
  };
  return chart(kind, title, start, instances.map(rowOf), "passing");
}
