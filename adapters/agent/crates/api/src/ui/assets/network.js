// Round-trip times and a map, from the network coordinates that agents measure while they probe each other.

import { elsewhere, get, pause } from "./api.js";
import { cluster, rank } from "./cluster.js";
import { h, memo, redraw } from "./dom.js";
import { milliseconds, share } from "./format.js";
import { nodeState } from "./problems.js";
import { href } from "./routes.js";
import { card, emptyUnlessHidden } from "./widgets.js";

/** The map in units that are pixels on the narrowest screen, where labels must not overlap. */
const [WIDTH, HEIGHT, MARGIN] = [340, 204, 22];
const [LETTER_WIDTH, LINE_HEIGHT, LABEL_LETTERS] = [6.5, 12, 18];
/** Up to so many nodes all are labelled; else this agent and those in trouble. */
const LABELS_MAX = 12;

/** By node; `null` until loaded. It is replaced by each update. */
let coordinates = null;
/** The position of each node in the plane, in seconds. */
let positions = new Map();
let axes = [];

/** Coordinates drift slowly, and all come at once: the larger the cluster, the more rarely they are read. */
export async function followCoordinates() {
  for (;;) {
    const all = document.hidden ? null : await get("/v1/coordinate/nodes", { timeout: 30_000 }).catch(() => null);
    if (all) {
      coordinates = new Map(all.map((it) => [it.Node, it.Coord]));
      positions = projected(all);
      redraw();
    }
    await pause(Math.min(Math.max(5000, 120 * (coordinates?.size ?? 0)), 120_000));
  }
}

const dot = (a, b) => a.reduce((sum, it, i) => sum + it * b[i], 0);
const minus = (a, b, factor = 1) => a.map((it, i) => it - factor * b[i]);

/** The estimated round trip from this agent in milliseconds, as `tidings rtt` computes it; `null` if unknown. */
export function roundTrip(name) {
  const [a, b] = [coordinates?.get(cluster.agent.Name), coordinates?.get(name)];
  const isReachable = !["failed", "left"].includes(cluster.nodes.get(name)?.membership);
  if (!a || !b || a === b || !isReachable) {
    return null;
  }
  const raw = Math.hypot(...minus(a.Vec, b.Vec)) + a.Height + b.Height;
  const adjusted = raw + a.Adjustment + b.Adjustment;
  return 1000 * (adjusted > 0 ? adjusted : raw);
}

export function roundTripText(name) {
  const time = roundTrip(name);
  return time === null ? (name === cluster.agent.Name ? (elsewhere ? "the gateway" : "this agent") : "") : milliseconds(time);
}

/** The direction in which points spread most, by power iteration. Starting from the previous one keeps the map from flipping. */
function principalAxis(points, previous) {
  let axis = previous?.some(Boolean) ? previous : points[0].map((_, i) => 1 / (i + 1));
  for (let round = 0; round < 30; round++) {
    const next = points.reduce(
      (sum, point) => minus(sum, point, -dot(point, axis)),
      axis.map(() => 0),
    );
    const length = Math.hypot(...next) || 1;
    axis = next.map((it) => it / length);
  }
  return axis;
}

/** Projects eight dimensions onto the two that preserve distances best. */
function projected(all) {
  if (!all.length) {
    return new Map();
  }
  const vectors = all.map((it) => it.Coord.Vec);
  const centre = vectors[0].map((_, i) => vectors.reduce((sum, it) => sum + it[i], 0) / vectors.length);
  const points = vectors.map((it) => minus(it, centre));
  const first = principalAxis(points, axes[0]);
  const second = principalAxis(
    points.map((it) => minus(it, first, dot(it, first))),
    axes[1],
  );
  axes = [first, second];
  return new Map(all.map((it, i) => [it.Node, [dot(points[i], first), dot(points[i], second)]]));
}

const percent = (part, all) => `${((100 * part) / all).toFixed(2)}%`;
const isOwn = (node) => node.name === cluster.agent.Name;
const isWell = (node) => node.state === "alive" || node.state === "external";

/** Labels for these places, the first ones first, each on a side where it covers no other. Without one it is omitted. */
function labels(places) {
  const taken = places.map(({ x, y }) => ({ from: x - 5, to: x + 5, y }));
  const isFree = (box) =>
    box.from >= 0 &&
    box.to <= WIDTH &&
    !taken.some((it) => it.from < box.to && box.from < it.to && Math.abs(it.y - box.y) < LINE_HEIGHT);
  return places.map(({ node, x, y }) => {
    const text = node.name.length > LABEL_LETTERS ? `${node.name.slice(0, LABEL_LETTERS - 1)}…` : node.name;
    const width = text.length * LETTER_WIDTH;
    const sides = [0, -LINE_HEIGHT, LINE_HEIGHT].flatMap((dy) => [
      { from: x + 9, to: x + 9 + width, y: y + dy, attributes: { dx: 9, dy: dy + 4 } },
      { from: x - 9 - width, to: x - 9, y: y + dy, attributes: { dx: -9, dy: dy + 4, "text-anchor": "end" } },
    ]);
    const side = sides.find(isFree);
    if (!side) {
      return null;
    }
    taken.push(side);
    return h(
      "text",
      { key: `label ${node.name}`, x: percent(x, WIDTH), y: percent(y, HEIGHT), ...side.attributes },
      text,
    );
  });
}

function map(nodes) {
  const ranges = [0, 1].map((i) => {
    const values = nodes.map((node) => positions.get(node.name)[i]);
    const [min, max] = [Math.min(...values), Math.max(...values)];
    return { middle: (min + max) / 2, length: Math.max(max - min, 1e-6) };
  });
  const zoom = Math.min((WIDTH - 2 * MARGIN) / ranges[0].length, (HEIGHT - 2 * MARGIN) / ranges[1].length);
  const places = nodes
    .toSorted((a, b) => rank(a.state) - rank(b.state) || isOwn(b) - isOwn(a))
    .map((node) => {
      const [x, y] = positions.get(node.name).map((it, i) => (it - ranges[i].middle) * zoom);
      return { node, x: WIDTH / 2 + x, y: HEIGHT / 2 + y };
    });
  const radius = (node) => (!isWell(node) || isOwn(node) ? 6 : nodes.length > 100 ? 3 : 5);
  // No links: a thousand of them would be in the way of a keyboard, which has the list of nodes.
  const circle = ({ node, x, y }) =>
    h(
      "circle",
      {
        key: node.name,
        class: `${node.state}${isOwn(node) ? " own" : ""}`,
        cx: percent(x, WIDTH),
        cy: percent(y, HEIGHT),
        r: radius(node),
        onclick: () => location.assign(href.node(node.name)),
      },
      h("title", [node.name, node.state, roundTripText(node.name)].filter(Boolean).join(", ")),
    );
  const labelled = places.filter(({ node }) => nodes.length <= LABELS_MAX || !isWell(node) || isOwn(node));
  // The longest round time that takes at most a quarter of the width.
  const quarter = WIDTH / 4 / zoom;
  const unit = [5, 2, 1].map((it) => it * 10 ** Math.floor(Math.log10(quarter))).find((it) => it <= quarter);
  return h(
    "div.chart",
    h(
      "svg.map",
      { role: "img", "aria-label": "Map of nodes by round-trip time. See the node list for the values." },
      places.toReversed().map(circle),
      labels(labelled.slice(0, LABELS_MAX)),
    ),
    h(
      "p.scale",
      h("i", { style: { width: percent(unit * zoom, WIDTH) } }),
      `${Number((unit * 1000).toPrecision(1))}\u00a0ms of round-trip time`,
    ),
  );
}

export function networkCard(kind) {
  const present = [...cluster.nodes.values()].filter((node) => node.membership !== "left");
  const all = present.map((node) => ({ name: node.name, state: nodeState(node) }));
  const nodes = all.filter((node) => positions.has(node.name));
  const scope = nodes.length < all.length ? `; ${share(nodes.length, all.length)} nodes measured` : "";
  if (nodes.length < 2) {
    return card(
      kind,
      "Network",
      null,
      emptyUnlessHidden(
        cluster.nodes.size === 0 && cluster.hidden.node,
        "nodes",
        coordinates ? "The map appears once this agent has measured its latency to another member." : "Loading…",
      ),
    );
  }
  const inputs = [positions, ...nodes.flatMap((node) => [node.name, node.state])];
  return card(
    kind,
    "Network",
    `latency estimated from probes${scope}`,
    memo("map", inputs, () => map(nodes)),
  );
}
