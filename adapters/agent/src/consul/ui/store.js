// Keys as folders, entries to edit, and sessions with what they hold.

import { $, ask, chosen, count, get, make } from "./api.js";

/** Whether a path would name another key: only a transaction can name this one. */
const isOdd = (key) =>
  key.startsWith("/") || key.includes("//") || key.split("/").some((part) => part === "." || part === "..") ||
  /[\u0000-\u001f\u007f-\u009f]/.test(key);

const path = (key) => key.split("/").map(encodeURIComponent).join("/");

/** The route of a folder, an entry or a new entry. An entry's ends as in Consul's UI. */
const folderAt = (prefix) => `#/kv/${path(prefix)}`;
const entryAt = (key) => `#/kv/${path(key)}/edit`;

/** JSON with flags as texts: they have 64 bits, and JavaScript would round them. */
const parse = (text) => JSON.parse(text.replace(/"Flags":\s*(\d+)/g, '"Flags":"$1"'));
const write = (value) => JSON.stringify(value).replace(/"Flags":"(\d+)"/g, '"Flags":$1');

/** Carries out one operation: the entries that it gives, or `null` if its condition does not hold. */
async function transact(operation) {
  const answer = parse(await (await ask("/v1/txn", "PUT", write([{ KV: operation }]))).text());
  return answer.Errors?.length ? null : (answer.Results ?? []).map((result) => result.KV);
}

async function read(key) {
  if (isOdd(key)) {
    return (await transact({ Verb: "get", Key: key }))?.[0];
  }
  const answer = await ask(`/v1/kv/${path(key)}`);
  return answer.ok ? parse(await answer.text())[0] : undefined;
}

/** Writes a value unless the key has changed since this index; 0: unless it is there. */
async function put(key, bytes, flags, index) {
  if (isOdd(key)) {
    const operation = { Verb: "cas", Key: key, Value: encode(bytes), Flags: flags, Index: index };
    return (await transact(operation)) !== null;
  }
  return (await ask(`/v1/kv/${path(key)}?cas=${index}&flags=${flags}`, "PUT", bytes)).json();
}

async function remove(key, index) {
  if (isOdd(key)) {
    return (await transact({ Verb: "delete-cas", Key: key, Index: index })) !== null;
  }
  return (await ask(`/v1/kv/${path(key)}?cas=${index}`, "DELETE")).json();
}

/** A folder's keys and subfolders, the latter with a trailing slash. */
async function names(prefix) {
  if (isOdd(prefix)) {
    const keys = ((await transact({ Verb: "get-tree", Key: prefix })) ?? []).map((entry) => entry.Key);
    const cut = (key) => key.slice(0, key.indexOf("/", prefix.length) + 1 || key.length);
    return [...new Set(keys.map(cut))];
  }
  const answer = await ask(`/v1/kv/${path(prefix)}?keys&separator=/`);
  return answer.ok ? answer.json() : [];
}

const encode = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
const decode = (text) => Uint8Array.from(atob(text.replace(/\s/g, "")), (char) => char.charCodeAt(0));

/** A value as it can be edited without a change to the rest of it: as text if it survives that, else in base64. */
function editable(bytes) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    // A text area normalises line endings.
    const lines = text.replaceAll("\r\n", "\n");
    const crlf = lines !== text && lines.replaceAll("\n", "\r\n") === text;
    if (!/[\u0000-\u0008\u000b-\u001f]/.test(crlf ? lines : text)) {
      return { kind: crlf ? "crlf" : "text", text: lines };
    }
  } catch {
    // No text.
  }
  return { kind: "base64", text: encode(bytes) };
}

function edited(kind, text) {
  if (kind === "base64") {
    return decode(text);
  }
  return new TextEncoder().encode(kind === "crlf" ? text.replaceAll("\n", "\r\n") : text);
}

/** Breadcrumbs to a key. */
function trail(key) {
  const parts = key.split("/").slice(0, -1);
  const folders = parts.map((part, i) => make("a", `${part}/`, { href: folderAt(`${parts.slice(0, i + 1).join("/")}/`) }));
  return [make("a", "Keys", { href: "#/kv/" }), " / ", ...folders, key.split("/").at(-1)];
}

/** An entry being edited: the form stays while the page looks for changes. */
let open = null;

const field = (words, input) => make("label", [words, input]);

function button(words, act, attributes = {}) {
  const it = make("button", words, { type: "button", ...attributes });
  it.addEventListener("click", act);
  return it;
}

/** A form for an entry; without one, for a new key in a folder. */
function editor(key, entry, look) {
  const { kind, text } = editable(decode(entry?.Value ?? ""));
  const name = make("input", "", { value: key, required: "", autocomplete: "off", spellcheck: "false" });
  const value = make("textarea", "", { rows: 12, spellcheck: "false" });
  const flags = make("input", "", { value: entry?.Flags ?? "0", inputmode: "numeric", pattern: "[0-9]{1,20}", required: "" });
  const told = make("div", "", { role: "status" });
  value.value = text;
  const words = kind === "base64" ? "Value, in base64 since it is no plain text" : "Value";
  const save = make("button", "Save");
  const form = make("form", [entry ? "" : field("Key", name), field(words, value), field("Flags", flags), save]);
  const state = { key, index: entry?.ModifyIndex ?? 0, form: make("div", [form, told]), told, dirty: false, seen: 0 };
  form.addEventListener("input", () => { state.dirty = true; });

  // A leading slash is not part of the key.
  const named = () => name.value.replace(/^\//, "");
  /** Runs a store operation, and shows its outcome. */
  const act = async (work, done) => {
    told.textContent = "";
    try {
      if (await work()) {
        state.dirty = false;
        done();
      } else {
        await conflict(state, entry ? key : named(), look);
      }
    } catch (error) {
      told.replaceChildren(make("p", `Nothing is changed: ${error.message}`, { class: "critical" }));
    }
  };
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const target = entry ? key : named();
    act(() => put(target, edited(kind, value.value), flags.value, state.index), () => {
      open = null;
      location.hash = entryAt(target);
      look("Saved");
    });
  });
  if (entry) {
    form.append(" ", button("Delete", () => {
      if (confirm(`Delete ${key}?`)) {
        act(() => remove(key, state.index), () => {
          open = null;
          location.hash = folderAt(key.slice(0, key.lastIndexOf("/", key.length - 2) + 1));
        });
      }
    }, { class: "danger" }));
  }
  return state;
}

/** Another client has changed the key: shows the current value, and lets the user choose. */
async function conflict(state, key, look) {
  const now = await read(key);
  state.seen = now?.ModifyIndex ?? 0;
  const words = now ? "Another client has written this key. Now its value is:" : "Another client has deleted this key.";
  state.told.replaceChildren(
    make("p", words, { class: "critical" }),
    now ? make("pre", editable(decode(now.Value ?? "")).text) : "",
    button("Keep mine", () => {
      state.index = state.seen;
      state.told.textContent = "Save again to write what stands above.";
    }), " ",
    button("Take theirs", () => {
      open = null;
      location.hash = now ? entryAt(key) : folderAt("");
      look();
    }),
  );
}

async function entry(key, look, note) {
  const found = await read(key);
  if (open?.key !== key || (!open.dirty && open.index !== (found?.ModifyIndex ?? 0))) {
    open = found ? editor(key, found, look) : null;
  } else if (open.index !== (found?.ModifyIndex ?? 0) && open.seen !== (found?.ModifyIndex ?? 0)) {
    await conflict(open, key, look);
  }
  if (note && open) {
    open.told.replaceChildren(make("p", note));
  }
  const holder = found?.Session;
  const held = holder && ["held by session ", make("a", holder, { href: `#/sessions/${holder}` }), "; "];
  const size = count(decode(found?.Value ?? "").length, "byte");
  return {
    title: trail(key),
    facts: found ? [held || "", `${size}; last changed at index ${found.ModifyIndex}`] : "there is no such key",
    head: [],
    rows: [],
    body: open?.form,
  };
}

function create(prefix, look) {
  if (open?.key !== prefix || open.index !== 0) {
    open = editor(prefix, null, look);
  }
  return { title: [...trail(prefix), "new key"], facts: "", head: [], rows: [], body: open.form };
}

async function folder(prefix) {
  const all = await names(prefix);
  // The folder's own name stands before each.
  const { shown, more } = chosen(all.map((name) => name.slice(prefix.length)));
  const row = (name) => {
    const isFolder = name.endsWith("/");
    const href = (isFolder ? folderAt : entryAt)(prefix + name);
    return [make("a", name || "(the folder itself)", { href }), isFolder ? "folder" : "key"];
  };
  return {
    title: prefix ? trail(prefix) : "Keys",
    facts: [`${count(all.length, "name")} here. `, make("a", "Add a key", { href: `#/kv/${path(prefix)}create` })],
    head: ["Name", "Kind"],
    rows: shown.map(row),
    more,
    find: true,
  };
}

/** Routes `#/kv/...`: `FOLDER/`, `KEY/edit` or `FOLDER/create`. */
export function keys(name, look, note) {
  if (name.endsWith("/edit")) {
    return entry(name.slice(0, -"/edit".length), look, note);
  }
  if (name === "create" || name.endsWith("/create")) {
    return create(name.slice(0, -"create".length), look);
  }
  return folder(name);
}

export async function sessions(id, look) {
  const found = ((await get("/v1/session/list")) ?? []).filter((it) => !id || it.ID === id);
  const locks = found.length ? await get("/v1/session/locks") : {};
  const part = $("find").value.trim().toLowerCase();
  const fits = found.filter((it) => id || `${it.Name} ${it.ID} ${it.Node}`.toLowerCase().includes(part));
  const end = (it) => async () => {
    const held = locks[it.ID] ?? [];
    const fate = it.Behavior === "delete" ? "deleted" : "freed";
    if (confirm(`End this session? ${held.length ? `${count(held.length, "key")} will be ${fate}.` : "It holds no key."}`)) {
      try {
        await ask(`/v1/session/destroy/${it.ID}`, "PUT");
        look();
      } catch (error) {
        alert(`It goes on: ${error.message}`);
      }
    }
  };
  const shown = fits.slice(0, 200);
  return {
    title: "Sessions",
    facts: id && !found.length ? "this session has ended" : count(found.length, "session"),
    head: ["Session", "Node", "Holds", ""],
    rows: shown.map((it) => [
      [make("b", it.Name || "without a name"), make("br"), make("small", it.ID)],
      [make("a", it.Node, { href: `#/nodes/${encodeURIComponent(it.Node)}` }), make("br"),
        make("small", it.TTL ? `renewed within ${it.TTL}` : "")],
      (locks[it.ID] ?? []).flatMap((key) => [make("a", key, { href: entryAt(key) }), make("br")]),
      button("End", end(it), { class: "danger", "aria-label": `End session ${it.Name || it.ID}` }),
    ]),
    more: fits.length - shown.length,
    find: !id,
  };
}
