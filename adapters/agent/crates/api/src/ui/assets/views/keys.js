// Keys as folders, and the page of one key.

import { h, redraw } from "../dom.js";
import { byName, count, matcher } from "../format.js";
import { etcdAdvice } from "../problems.js";
import { filterValue, href } from "../routes.js";
import { changesBelow, deleteFolder, follow, fromBase64, listFolder, readKey } from "../store.js";
import {
  button,
  dotted,
  empty,
  emptyUnlessHidden,
  failure,
  heading,
  link,
  noMatch,
  pager,
  row,
  table,
  textFilter,
  visibleOnly,
} from "../widgets.js";
import { storeStep } from "./commands.js";
import { Editor } from "./editor.js";

/** The `content` for what was read from the store, or why there is none. */
export function fromStore({ value, error }, content) {
  if (error?.status === 501) {
    const subject = etcdAdvice() ? "agent" : "cluster";
    return h("section.card", empty(`This ${subject} has no store for keys, sessions and locks.`), storeStep());
  }
  return [
    error && failure(`${value === undefined ? "Could not read from the store" : "Not up to date"}: ${error.message}`),
    value === undefined ? !error && empty("Loading…") : content(value),
  ];
}

/** A heading with links to the folders above a key or folder. */
function keyHeading(path, facts, title) {
  const parts = path.match(/[^/]*\/|[^/]+$/g) ?? [];
  const above = title ? parts : parts.slice(0, -1);
  const folders = above.map((part, i) => [
    h("span.soft", " / "),
    link(href.folder(parts.slice(0, i + 1).join("")), part.slice(0, -1)),
  ]);
  return heading(title ?? parts.at(-1) ?? "Keys", facts, (path || title) && [link(href.folder(""), "Keys"), folders]);
}

function folderView(prefix, signal) {
  const load = async () => {
    const { keys, hidden } = await listFolder(prefix);
    return { names: keys.map((key) => key.slice(prefix.length)).sort(byName), hidden };
  };
  const [data, paged] = [follow([changesBelow(prefix)], load, signal), pager(signal)];
  let problem = null;
  const remove = async () => {
    if (confirm(`Delete all keys in ${prefix} and its subfolders? This includes keys that hold locks.`)) {
      problem = await deleteFolder(prefix).then(
        (isDone) => !isDone && "the store rejected the request",
        (error) => error.message,
      );
      redraw();
    }
  };
  const nameRow = (name) =>
    name.endsWith("/")
      ? row(name, link(href.folder(prefix + name), name), "folder")
      : row(name, link(href.key(prefix + name), name || "(the folder itself)"), "key");
  const content = ({ names, hidden }) => {
    const matches = matcher(filterValue("q"));
    const { shown, more } = paged(names.filter((name) => matches(name)));
    return h(
      "section.card",
      h(
        "div.filters",
        textFilter("Filter keys", "Filter this folder"),
        h("a.button.primary", { href: href.newKey(prefix) }, "Add a key"),
        prefix.endsWith("/") && names.length > 0 && button("Delete folder", remove, { class: "danger" }),
      ),
      problem && failure(`Could not delete the folder: ${problem}`),
      shown.length
        ? table(".keys", ["name", "type"], shown.map(nameRow))
        : names.length
          ? noMatch("keys")
          : emptyUnlessHidden(hidden, "keys", "There are no keys here."),
      more,
    );
  };
  const facts = ({ names, hidden }) =>
    (names.length > 0 || !hidden) && dotted(count(names.length, "entry", "entries"), visibleOnly(hidden));
  return () => [keyHeading(prefix, data.value && facts(data.value)), fromStore(data, content)];
}

function entryView(key, signal) {
  const data = follow([changesBelow(key)], () => readKey(key), signal);
  const editor = new Editor(key, data);
  const facts = (entry) =>
    dotted(
      count(fromBase64(entry.Value ?? "").length, "byte"),
      `last modified at index ${entry.ModifyIndex}`,
      entry.Session && ["locked by session ", link(href.session(entry.Session), entry.Session)],
    );
  const content = (entry) => {
    editor.follow(entry);
    return entry || editor.isDirty ? editor.describe() : h("section.card", empty("This key does not exist."));
  };
  return () => [keyHeading(key, data.value && facts(data.value)), fromStore(data, content)];
}

/** `name` is `FOLDER/`, `KEY/edit` or `FOLDER/create`. */
export function keysView(name, signal) {
  if (name.endsWith("/edit")) {
    return entryView(name.slice(0, -"/edit".length), signal);
  }
  if (name === "create" || name.endsWith("/create")) {
    const prefix = name.slice(0, -"create".length);
    const editor = new Editor(prefix, null);
    return () => [keyHeading(prefix, null, "New key"), editor.describe()];
  }
  return folderView(name, signal);
}
