// The form for one key. It never overwrites a value that the user has not seen.

import { h, redraw } from "../dom.js";
import { href } from "../routes.js";
import { deleteKey, fromBase64, readKey, toBase64, writeKey } from "../store.js";
import { button, failure, field } from "../widgets.js";

/** A value as it can be edited without a change to the rest of it: as text if it survives that, else in base64. */
function editable(entry) {
  const bytes = fromBase64(entry?.Value ?? "");
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    // A text area normalises line endings.
    const lines = text.replaceAll("\r\n", "\n");
    const crlf = lines !== text && lines.replaceAll("\n", "\r\n") === text;
    if (!/[\u0000-\u0008\u000b-\u001f]/.test(crlf ? lines : text)) {
      return { encoding: crlf ? "crlf" : "text", text: lines };
    }
  } catch {
    // Not UTF-8.
  }
  return { encoding: "base64", text: toBase64(bytes) };
}

function bytesOf(encoding, text) {
  return encoding === "base64"
    ? fromBase64(text)
    : new TextEncoder().encode(encoding === "crlf" ? text.replaceAll("\n", "\r\n") : text);
}

const indexOf = (entry) => entry?.ModifyIndex ?? 0;

export class Editor {
  /** For an existing key, `data` follows its entry. Without `data`, it adds a key to the folder `key`. */
  constructor(key, data) {
    Object.assign(this, { key, data, isNew: !data, isBusy: false, message: null });
    this.reset(null);
  }

  reset(entry) {
    // `conflict`: `{entry}` as another client has written it. `index`: what a write expects to replace.
    Object.assign(this, editable(entry), {
      flags: entry?.Flags ?? "0",
      index: indexOf(entry),
      isDirty: false,
      conflict: null,
    });
  }

  /** Shows the stored entry, unless that would discard the user's edits. */
  follow(entry) {
    if (this.isBusy || indexOf(entry) === this.index) {
      return;
    }
    if (this.isDirty) {
      this.conflict = { entry };
    } else {
      this.reset(entry);
    }
  }

  /** Runs a conditional write, and then `done` if the condition held. */
  async change(write, done) {
    if (this.isBusy) {
      return;
    }
    Object.assign(this, { isBusy: true, message: null });
    try {
      const isWritten = await write();
      await this.data?.reload();
      if (isWritten) {
        this.isDirty = false;
        done();
      } else {
        this.conflict = { entry: await readKey(this.key) };
      }
    } catch (error) {
      this.message = failure(`Could not update the key: ${error.message}`);
    }
    this.isBusy = false;
    redraw();
  }

  save(event) {
    event.preventDefault();
    // A leading slash is not part of a new key.
    this.key = this.isNew ? this.key.replace(/^\//, "") : this.key;
    this.change(
      () => writeKey(this.key, bytesOf(this.encoding, this.text), this.flags, this.index),
      () => {
        this.message = h("p.passing", "Saved");
        location.hash = href.key(this.key);
      },
    );
  }

  remove() {
    if (confirm(`Delete ${this.key}?`)) {
      this.change(
        () => deleteKey(this.key, this.index),
        () => {
          location.hash = href.folder(this.key.slice(0, this.key.lastIndexOf("/", this.key.length - 2) + 1));
        },
      );
    }
  }

  conflictNotice({ entry }) {
    const keepMine = () => {
      Object.assign(this, {
        index: indexOf(entry),
        conflict: null,
        message: h("p", "Click Save again to write your version."),
      });
    };
    const takeTheirs = () => {
      this.reset(entry);
      location.hash = entry ? href.key(this.key) : href.folder("");
    };
    return h(
      "div.conflict",
      failure(
        entry ? "Another client changed this key. Its current value is:" : "Another client deleted this key.",
      ),
      entry && h("pre", editable(entry).text),
      h("p.actions", button("Keep mine", keepMine), button("Use theirs", takeTheirs)),
    );
  }

  describe() {
    const bound = (name) => ({
      name,
      value: this[name],
      spellcheck: "false",
      autocomplete: "off",
      oninput: (event) => Object.assign(this, { [name]: event.target.value, isDirty: true, message: null }),
    });
    return h(
      "form.card.editor",
      { onsubmit: (event) => this.save(event) },
      this.isNew && field("Key", h("input", { ...bound("key"), required: true })),
      field(
        this.encoding === "base64" ? "Value (base64-encoded because it is not plain text)" : "Value",
        h("textarea", { ...bound("text"), rows: 14 }),
      ),
      field(
        "Flags",
        h("input.flags", { ...bound("flags"), inputmode: "numeric", pattern: "[0-9]{1,20}", required: true }),
      ),
      h(
        "p.actions",
        h("button.primary", { "aria-disabled": this.isBusy && "true" }, "Save"),
        !this.isNew && button("Delete", () => this.remove(), { class: "danger" }),
      ),
      h("div", { role: "status" }, this.message, this.conflict && this.conflictNotice(this.conflict)),
    );
  }
}
