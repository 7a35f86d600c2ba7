// What all views need: asking the agent, and showing what it says.

/** Rows that are shown at once. */
const ROWS = 200;

export const $ = (id) => document.getElementById(id);

/** An element with a text or with children in it. What agents say never becomes markup. */
export function make(tag, inside, attributes = {}) {
  const element = document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    element.setAttribute(name, value);
  }
  element.append(...[inside ?? ""].flat());
  return element;
}

export const count = (n, what) => `${n} ${what}${n === 1 ? "" : "s"}`;

/** Somebody must say who asks. */
export class Refused extends Error {}

/** Asks the agent. That something is not there, or that a condition does not hold, is an answer, too. */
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

/** The list that somebody looks at: only what fits the name that is looked for, and not too much. */
export function chosen(names) {
  const part = $("find").value.trim().toLowerCase();
  const found = names.filter((name) => name.toLowerCase().includes(part)).sort();
  const shown = found.slice(0, ROWS);
  return { shown, more: found.length - shown.length };
}
