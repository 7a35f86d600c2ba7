// Every request to the agent goes through this module, which adds the address and the token.

import { redraw } from "./dom.js";

/** Relative to the page, so that a reverse proxy can serve both under any path. */
const ROOT = new URL("..", import.meta.url);
/** The longest wait of a blocking query. A response at this interval shows that the agent still runs. */
const WAIT_SECONDS = 10;
/** The refusals without which nothing can be shown. Others have status 403 too, and name their reason. */
const TOKEN_REFUSALS = ["Permission denied", "ACL not found"];

/** Why lists are empty for this token, by the agent's rules. */
export const warnings = new Set();

/** A response with an error status. */
export class ApiError extends Error {
  constructor(status, message) {
    super(message || `HTTP status ${status}`);
    this.status = status;
  }
}

/** Requests that wait for the user to enter a token. */
const pending = [];

export const token = {
  get: () => sessionStorage.getItem("token"),
  isRequired: () => pending.length > 0,
  /** The user has chosen to enter one. */
  isOffered: false,
  /** The agent has refused or hidden something, so a token may show more. */
  wouldHelp: false,
  /** The agent that last asked for another token, if it named itself. */
  refusedBy: null,
  set(value) {
    sessionStorage.setItem("token", value);
    // All that is shown was read with other rights.
    if (token.isOffered) {
      location.reload();
    }
    pending.splice(0).forEach((resume) => resume());
  },
  forget() {
    sessionStorage.removeItem("token");
    location.reload();
  },
};

/**
 * How much of a list the token cannot see; `undefined` if the list is complete.
 * @typedef {"all" | "some" | undefined} Hidden
 */

/**
 * What the ACLs hide from the lists in a response.
 * @param {Response} response
 * @param {...string} kinds The kinds of things that it lists, such as "key".
 * @returns {Record<string, Hidden>}
 */
export function hiddenIn({ headers }, ...kinds) {
  // A store host or gateway of version 0.2.0 only reports that something may be missing.
  const isLimited = headers.has("X-Tidings-Warning") || headers.has("X-Consul-Results-Filtered-By-ACLs");
  const listed = headers.get("X-Tidings-Hidden")?.split(/,\s*/);
  const pairs = listed?.map((it) => it.split("=")) ?? (isLimited ? kinds.map((kind) => [kind, "some"]) : []);
  token.wouldHelp ||= pairs.length > 0;
  return Object.fromEntries(pairs);
}

/**
 * How much is hidden of things that need all of these permissions.
 * @param {...Hidden} parts
 * @returns {Hidden}
 */
export const mostHidden = (...parts) => (parts.includes("all") ? "all" : parts.find(Boolean));

/** The other datacenter that the page shows; `null`: the agent's own. */
export const elsewhere = new URLSearchParams(location.search).get("dc")?.toLowerCase() || null;

/** The address of the API as this browser reaches it, for commands to copy. */
export function urlOf(path, atHome = false) {
  const datacenter = elsewhere && !atHome ? `${path.includes("?") ? "&" : "?"}dc=${encodeURIComponent(elsewhere)}` : "";
  return new URL(`.${path}${datacenter}`, ROOT).href;
}

async function send(path, { method, body, signal, timeout, atHome }) {
  // A header takes bytes, and a token may have any character.
  const bytes = String.fromCharCode(...new TextEncoder().encode(token.get() ?? ""));
  const headers = bytes ? { "X-Consul-Token": bytes } : {};
  // The time-out is for the response's head. Its body has ten times as long: it may be large, and the link slow.
  const late = new AbortController();
  const timer = timeout && setTimeout(() => late.abort(), timeout);
  const signals = [signal, late.signal, timeout && AbortSignal.timeout(10 * timeout)].filter(Boolean);
  try {
    // Without `no-store` a browser queues equal requests of several tabs behind each other.
    const url = urlOf(path, atHome);
    return await fetch(url, { method, body, headers, cache: "no-store", signal: AbortSignal.any(signals) });
  } catch (error) {
    throw signal?.aborted ? error : new Error("the agent is not responding");
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Sends a request; if it needs a token, again when the user has entered one. Error statuses throw, except those in
 * `options.accept`.
 */
export async function request(path, options = {}) {
  for (;;) {
    const sent = token.get();
    const response = await send(path, options);
    const warning = !options.method && response.headers.get("X-Tidings-Warning");
    if (warning) {
      warnings.add(warning);
    }
    if (response.ok || options.accept?.includes(response.status)) {
      return response;
    }
    const message = (await response.text()).trim();
    token.wouldHelp ||= response.status === 403;
    if (response.status !== 403 || !TOKEN_REFUSALS.includes(message.replace(/ in datacenter .*/, ""))) {
      // The error page of a proxy is no message.
      throw new ApiError(response.status, response.headers.get("content-type")?.includes("html") ? "" : message);
    }
    if (sent === token.get()) {
      token.refusedBy = response.headers.get("X-Tidings-Refused-By");
      await new Promise((resume) => {
        pending.push(resume);
        redraw();
      });
    }
  }
}

export const get = async (path, options) => (await request(path, options)).json();

/** Runs an operation below `/v1/control/`. */
export const operate = (name, parameters, signal) =>
  request(`/v1/control/${name}`, { method: "POST", body: JSON.stringify(parameters), signal });

/** A blocking query for changes after `index`. With `holds` false it does not keep its connection waiting. */
export function blockingQuery(path, index, holds, options) {
  const query = `${path.includes("?") ? "&" : "?"}index=${index}&wait=${holds ? `${WAIT_SECONDS}s` : "1ms"}`;
  return request(path + query, { ...options, timeout: (WAIT_SECONDS + 6) * 1000 });
}

/** The records of a streamed response, in lists of those that arrive together. */
export async function* records(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    const lines = (rest + chunk.value).split("\n");
    rest = lines.pop();
    yield lines.map((line) => JSON.parse(line));
  }
}

/** Waits so many milliseconds, or until the user returns to the tab. */
export function pause(time) {
  return new Promise((resolve) => {
    const ended = new AbortController();
    const end = () => {
      ended.abort();
      resolve();
    };
    setTimeout(end, time);
    addEventListener("focus", end, { signal: ended.signal });
    document.addEventListener("visibilitychange", () => document.hidden || end(), { signal: ended.signal });
  });
}

let visible = new AbortController();
document.addEventListener("visibilitychange", () => {
  if (document.hidden) {
    visible.abort();
    visible = new AbortController();
  }
});

/** A signal that aborts when this tab is next hidden. */
export const untilHidden = () => visible.signal;
