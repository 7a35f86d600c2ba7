// The address after `#`: a view, a name, and filters, so that each state of the page has a link.

const VIEWS = ["overview", "services", "nodes", "events", "kv", "locks", "sessions", "acls"];

/** A key as a path. */
export const keyPath = (key) => key.split("/").map(encodeURIComponent).join("/");

/** Those of keys are as in Consul's UI. */
export const href = {
  view: (view, filters) => `#/${view}${filters ? `?${new URLSearchParams(filters)}` : ""}`,
  service: (name, q) => href.view(`services/${encodeURIComponent(name)}`, q && { q }),
  node: (name) => `#/nodes/${encodeURIComponent(name)}`,
  folder: (prefix) => `#/kv/${keyPath(prefix)}`,
  key: (key) => `#/kv/${keyPath(key)}/edit`,
  newKey: (prefix) => `#/kv/${keyPath(prefix)}create`,
  session: (id) => `#/sessions/${encodeURIComponent(id)}`,
};

function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function split() {
  const [path, ...query] = location.hash.split("?");
  return [path, new URLSearchParams(query.join("?"))];
}

/** The current view and name. Links of Consul's UI have a datacenter before them, and a tab after. */
export function currentRoute() {
  const parts = split()[0].split("/").slice(1).map(decoded);
  const at = parts.findIndex((part) => VIEWS.includes(part));
  const [view, ...rest] = at < 0 ? ["overview"] : parts.slice(at);
  // Only keys have slashes in their names.
  return { view, name: view === "kv" ? rest.join("/") : (rest[0] ?? "") };
}

export const filterValue = (name) => split()[1].get(name) ?? "";

/** Sets a filter without a new entry in the browser's history. */
export function setFilter(name, value) {
  const [path, filters] = split();
  if (value) {
    filters.set(name, value);
  } else {
    filters.delete(name);
  }
  history.replaceState(null, "", `${path || "#/"}${filters.size ? `?${filters}` : ""}`);
}
