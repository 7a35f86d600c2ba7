// Views describe their elements with `h`, and `patch` changes only what differs on the page, so that selection, focus
// and scroll position survive updates. Strings always become text: no data is ever parsed as markup.

const SVG = "http://www.w3.org/2000/svg";

/** Flattens nested lists, and drops what a false condition has left. */
function normalised(children) {
  const present = children.flat(Infinity).filter((it) => it || it === 0);
  return present.map((it) => (typeof it === "object" ? it : String(it)));
}

/**
 * Describes an element; `tag` may have classes, as in `p.soft.small`. Special attributes: `key` identifies it among its
 * siblings, `on...` are event handlers, `style` is an object, and `mounted` is called with the new element.
 */
export function h(tag, ...children) {
  const first = children[0];
  const hasAttributes = first?.constructor === Object && !(first.tag || first.build);
  const { key, ...attributes } = hasAttributes ? children.shift() : {};
  const [name, ...classes] = tag.split(".");
  attributes.class = [...classes, attributes.class].filter(Boolean).join(" ") || null;
  return { tag: name, key, attributes, children: normalised(children) };
}

/** An element that is built again only if one of `inputs` is another value. It keeps long lists cheap. */
export const memo = (key, inputs, build) => ({ key, inputs, build });

/** The description that each element was last patched with. */
const described = new WeakMap();

/** The user's selection during a patch, or `null`. */
let selected = null;

function setAttribute(element, name, value) {
  if (name.startsWith("on")) {
    element[name] =
      value &&
      ((event) => {
        value(event);
        redraw();
      });
  } else if (name === "style") {
    // The content security policy forbids the attribute, and allows this.
    Object.entries(value ?? {}).forEach(([property, it]) => element.style.setProperty(property, it));
  } else if (name === "value") {
    if (element.value !== value) {
      element.value = value ?? "";
    }
  } else if (value === false || value === null || value === undefined) {
    element.removeAttribute(name);
  } else if (name !== "mounted") {
    element.setAttribute(name, value === true ? "" : value);
  }
}

function create(parent, { tag, attributes }) {
  const isSvg = tag === "svg" || parent.namespaceURI === SVG;
  const element = isSvg ? document.createElementNS(SVG, tag) : document.createElement(tag);
  if (attributes.mounted) {
    queueMicrotask(() => attributes.mounted(element));
  }
  return element;
}

/** Replaces only the part that differs, since a selection within what is replaced would end. */
function setText(node, text) {
  const old = node.data;
  if (old === text) {
    return;
  }
  const shorter = Math.min(old.length, text.length);
  let [start, end] = [0, 0];
  while (start < shorter && old[start] === text[start]) {
    start++;
  }
  while (start + end < shorter && old.at(-1 - end) === text.at(-1 - end)) {
    end++;
  }
  node.replaceData(start, old.length - start - end, text.slice(start, text.length - end));
}

/** The node for a description: `node` if it can be reused, else a new one. */
function updated(parent, node, description) {
  if (typeof description === "string") {
    if (node?.nodeType !== Node.TEXT_NODE) {
      return document.createTextNode(description);
    }
    setText(node, description);
    return node;
  }
  const { key, inputs, build } = description;
  const before = described.get(node);
  if (inputs && before?.inputs?.length === inputs.length && inputs.every((it, i) => it === before.inputs[i])) {
    return node;
  }
  const now = build ? build() : description;
  const element = before?.tag === now.tag ? node : create(parent, now);
  const old = element === node ? before.attributes : {};
  for (const name of Object.keys({ ...old, ...now.attributes })) {
    if (old[name] !== now.attributes[name]) {
      setAttribute(element, name, now.attributes[name]);
    }
  }
  patchChildren(element, now.children);
  described.set(element, { tag: now.tag, key, attributes: now.attributes, inputs });
  return element;
}

function patchChildren(parent, descriptions) {
  // Children without a key are matched in their order, among those with the same tag and classes.
  const identities = () => {
    const counts = new Map();
    return (it) => {
      const kind = it?.key === undefined ? `${it?.tag}.${it?.attributes?.class}` : `=${it.key}`;
      counts.set(kind, (counts.get(kind) ?? 0) + 1);
      return `${counts.get(kind)}${kind}`;
    };
  };
  const [ofOld, ofNew] = [identities(), identities()];
  const old = new Map(Array.from(parent.childNodes, (node) => [ofOld(described.get(node)), node]));
  const nodes = descriptions.map((it) => updated(parent, old.get(ofNew(it)), it));
  arrange(parent, [...old.values()], nodes);
}

/** Changes the children from `before` to `nodes` with few moves, since a moved node is laid out again. */
function arrange(parent, before, nodes) {
  if (before.length === nodes.length && before.every((node, i) => node === nodes[i])) {
    return;
  }
  const positions = (all) => new Map(all.map((node, i) => [node, i]));
  const to = positions(nodes);
  before.forEach((node) => to.has(node) || node.remove());
  const retained = before.filter((node) => to.has(node));
  const from = positions(retained);
  // A move also takes away focus and selection, so the others move around a node that has them.
  const isInUse = (node) => node.contains(document.activeElement) || selected?.intersectsNode(node);
  // Nodes in `retained` from here on are still at their old places, unless they have been placed.
  let cursor = 0;
  nodes.forEach((node, i) => {
    const gap = () => (from.get(node) ?? -1) - cursor;
    const isInTheWay = (other) => isInUse(node) || (to.get(other) - i > gap() && !isInUse(other));
    while (to.get(retained[cursor]) < i || (gap() > 0 && isInTheWay(retained[cursor]))) {
      cursor++;
    }
    if (node === retained[cursor]) {
      cursor++;
    } else {
      parent.insertBefore(node, retained[cursor] ?? null);
    }
  });
}

/** Makes the children of an element match their descriptions. */
export function patch(parent, ...descriptions) {
  const selection = getSelection();
  selected = selection.isCollapsed ? null : selection.getRangeAt(0);
  patchChildren(parent, normalised(descriptions));
}

let draw = () => {};
let isScheduled = false;

/** Sets the function that draws the page. */
export function onRedraw(callback) {
  draw = callback;
}

/** Draws the page soon, once for any number of calls. Event handlers need not call it. */
export function redraw() {
  if (!isScheduled) {
    isScheduled = true;
    queueMicrotask(() => {
      isScheduled = false;
      draw();
    });
  }
}
