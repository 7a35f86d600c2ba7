// Shared by all views: requests to the agent, and rendering.

/** Rows that are shown at once. */
const ROWS = 200;

export const $ = (id) => document.getElementById(id);

/** An element with text or children. Data from agents never becomes markup. */
export function make(tag, inside, attributes = {}) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    element.setAttribute(name, value);
  }
  element.append(...[inside ?? ""].flat());
  return element;
}

export const count = (n, what) => `${n} ${what}${n === 1 ? "" : "s"}`;

/** The agent requires a token. */
export class Refused extends Error {}

/** Sends a request. A missing entry or a failed condition is a result, not an error. */
export async function ask(path, method = "GET", body = undefined) {
  const headers = {};
  const token = sessionStorage.getItem("token");
  if (token) {
    headers["X-Consul-Token"] = token;
  }
  const answer = await fetch(path, { method, headers, body });
  if (answer.status === 403) {
    throw new Refused(await answer.text());
  }
  if (!answer.ok && answer.status !== 404 && answer.status !== 409) {
    throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  }
  return answer;
}

export async function get(path) {
  const answer = await ask(path);
  if (!answer.ok) {
    throw new Error(`${path}: ${answer.status} ${await answer.text()}`);
  }
  return answer.json();
}

/** The visible rows: those that match the search, up to a limit. */
export function chosen(names) {
  const part = $("find").value.trim().toLowerCase();
  const found = names.filter((name) => name.toLowerCase().includes(part)).sort();
  const shown = found.slice(0, ROWS);
  return { shown, more: found.length - shown.length };
}
