// The store's API: keys, sessions, and following their changes.

import { ApiError, blockingQuery, get, hiddenIn, pause, request, untilHidden } from "./api.js";
import { redraw } from "./dom.js";
import { keyPath } from "./routes.js";

/** Between two reads of data that keeps changing, and of a window without the focus. */
const [BUSY_INTERVAL, POLL_INTERVAL] = [300, 3000];

/** Whether a path would name another key: only a transaction can name this one. */
const isOdd = (key) =>
  key.startsWith("/") ||
  key.includes("//") ||
  key.split("/").some((part) => part === "." || part === "..") ||
  /[\u0000-\u001f\u007f-\u009f]/.test(key);

const pathOf = (key) => `/v1/kv/${keyPath(key)}`;

/** JSON with flags as texts: they have 64 bits, and JavaScript would round them. */
const parse = (text) => JSON.parse(text.replace(/"Flags":\s*(\d+)/g, '"Flags":"$1"'));
const stringify = (value) => JSON.stringify(value).replace(/"Flags":"(\d+)"/g, '"Flags":$1');

export const toBase64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
export const fromBase64 = (text) => Uint8Array.from(atob(text.replace(/\s/g, "")), (char) => char.charCodeAt(0));

/** Runs one operation. Returns its entries, or `null` if its condition does not hold. */
async function transact(operation) {
  const response = await request("/v1/txn", { method: "PUT", body: stringify([{ KV: operation }]), accept: [409] });
  const outcome = parse(await response.text());
  return outcome.Errors?.length ? null : (outcome.Results ?? []).map((result) => result.KV);
}

/** The entry of a key, or `null`. */
export async function readKey(key) {
  if (isOdd(key)) {
    const entries = await transact({ Verb: "get", Key: key });
    // A transaction fails for a missing key, and leaves out a hidden one.
    if (entries?.length === 0) {
      throw new ApiError(403, "Permission denied: reading this key requires key:read");
    }
    return entries?.[0] ?? null;
  }
  const response = await request(pathOf(key), { accept: [404] });
  return response.ok ? parse(await response.text())[0] : null;
}

/** Writes a value unless the key has changed since this index; 0: unless it exists. Returns whether it did. */
export async function writeKey(key, bytes, flags, index) {
  if (isOdd(key)) {
    return (await transact({ Verb: "cas", Key: key, Value: toBase64(bytes), Flags: flags, Index: index })) !== null;
  }
  return get(`${pathOf(key)}?cas=${index}&flags=${flags}`, { method: "PUT", body: bytes });
}

export async function deleteKey(key, index) {
  if (isOdd(key)) {
    return (await transact({ Verb: "delete-cas", Key: key, Index: index })) !== null;
  }
  return get(`${pathOf(key)}?cas=${index}`, { method: "DELETE" });
}

/** Deletes all keys with this prefix. Returns whether it did. */
export async function deleteFolder(prefix) {
  if (isOdd(prefix)) {
    return (await transact({ Verb: "delete-tree", Key: prefix })) !== null;
  }
  return get(`${pathOf(prefix)}?recurse`, { method: "DELETE" });
}

async function listKeys(path) {
  const response = await request(path, { accept: [404] });
  return { keys: response.ok ? await response.json() : [], hidden: hiddenIn(response, "key").key };
}

export const allKeys = async () => (await listKeys("/v1/kv/?keys")).keys;

/** A folder's `keys` and subfolders, the latter with a trailing slash, and how much of it is `hidden`. */
export async function listFolder(prefix) {
  const listed = await listKeys(changesBelow(prefix));
  if (!isOdd(prefix)) {
    return listed;
  }
  // That was the list of the root folder, which only shows whether the token can see all keys.
  const all = ((await transact({ Verb: "get-tree", Key: prefix })) ?? []).map((entry) => entry.Key);
  const keys = new Set(all.map((key) => key.slice(0, key.indexOf("/", prefix.length) + 1 || key.length)));
  return { keys: [...keys], hidden: listed.hidden };
}

/** A small response whose index changes with any key that has this prefix. */
export const changesBelow = (prefix) => `${pathOf(isOdd(prefix) ? "" : prefix)}?keys&separator=/`;

/** The `sessions`, each with the `locks` that it holds, and how much is `hidden` of each `session` and `key`. */
export async function listSessions() {
  const listed = await request("/v1/session/list");
  const all = (await listed.json()) ?? [];
  const held = all.length ? await request("/v1/session/locks?detailed") : null;
  const locks = (await held?.json()) ?? {};
  // A store host of version 0.2.0 sends only the keys.
  const detailed = (lock) => (typeof lock === "string" ? { Key: lock } : lock);
  return {
    sessions: all.map((session) => ({ ...session, locks: (locks[session.ID] ?? []).map(detailed) })),
    hidden: { ...(held && hiddenIn(held, "key")), ...hiddenIn(listed, "session") },
  };
}

export const endSession = (id) => request(`/v1/session/destroy/${id}`, { method: "PUT" });

/**
 * Loads data, and again whenever the index of one of `paths` changes, until `signal` aborts. The result has the latest
 * `value` (`undefined` at first), an `error` if that is outdated, and `reload`.
 */
export function follow(paths, load, signal) {
  let loads = 0;
  const data = {
    value: undefined,
    error: null,
    async reload() {
      const current = ++loads;
      const outcome = await load().then(
        (value) => ({ value, error: null }),
        (error) => ({ error }),
      );
      // A slow response must not replace a newer one.
      if (current === loads) {
        Object.assign(data, outcome);
        redraw();
      }
    },
  };
  paths.forEach((path) => watch(path, data, signal));
  return data;
}

async function watch(path, data, viewSignal) {
  // A reload of the ACLs may change what is visible, without a change of the index.
  let hidden = null;
  for (let index = 0; !viewSignal.aborted;) {
    // Only one window has the focus, so these queries never use up the browser's connections.
    const holds = document.hasFocus() && !document.hidden && !data.error;
    const signal = AbortSignal.any([viewSignal, untilHidden()]);
    let rest = POLL_INTERVAL;
    try {
      const response = await blockingQuery(path, index, holds, { signal, accept: [404] });
      await response.arrayBuffer();
      const [before, wasHidden, start] = [index, hidden, performance.now()];
      index = response.headers.get("X-Consul-Index") ?? 0;
      hidden = response.headers.get("X-Tidings-Hidden");
      if (index !== before || hidden !== wasHidden || data.error) {
        await data.reload();
      }
      // A large and busy store spends at most a fifth of its time on this page.
      rest = Math.max(holds ? BUSY_INTERVAL : POLL_INTERVAL, Math.min(4 * (performance.now() - start), 10_000));
    } catch (error) {
      data.error = signal.aborted ? data.error : error;
      redraw();
    }
    do {
      await pause(rest);
    } while (document.hidden && !viewSignal.aborted);
  }
}
