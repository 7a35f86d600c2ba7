// The choice of a datacenter. The agent that serves the page asks the others through its gateways.

import { elsewhere, pause, request } from "./api.js";
import { h, redraw } from "./dom.js";

const INTERVAL = 10_000;

/** The agent's own, then the others by distance. */
let names = [];
let clockOffset = 0;

/** How far the clock that dates the entries is ahead of that of the agent that serves the page. */
export const foreignClockOffset = () => clockOffset;

function open(name) {
  const url = new URL(location);
  url.search = name === names[0] ? "" : new URLSearchParams({ dc: name });
  location.assign(url);
}

async function update() {
  const response = await request("/v1/catalog/datacenters", { atHome: true });
  const own = Date.parse(response.headers.get("Date"));
  names = await response.json();
  if (elsewhere === names[0]) {
    open(elsewhere);
  } else if (elsewhere) {
    const there = Number((await request("/v1/status/leader")).headers.get("X-Tidings-Time"));
    // `Date` has whole seconds, and the way across takes time, too.
    clockOffset = Math.abs(there - own) > 5000 ? there - own : 0;
  }
}

export async function followDatacenters() {
  for (;;) {
    // The feed reports what is wrong.
    await (document.hidden || update().catch(() => null));
    redraw();
    await pause(INTERVAL);
  }
}

/** Nothing while there is only one. */
export function datacenterChooser() {
  const current = elsewhere ?? names[0];
  const all = [...new Set([...names, current])].filter(Boolean).sort();
  return (
    all.length > 1 &&
    h(
      "select",
      { "aria-label": "Datacenter", onchange: (event) => open(event.target.value) },
      all.map((name) => h("option", { key: name, selected: name === current }, name)),
    )
  );
}
