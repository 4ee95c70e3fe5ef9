// Views describe the page with h(), and render() updates the document to match. Elements that stay are changed in
// place, so focus, selection and scroll positions survive a refresh. Strings only ever become text nodes.

/** @typedef {{tag: string, attributes: Record<string, unknown>, children: Content[]}} Spec */
/** @typedef {Spec | string} Content */
/** @typedef {Content | false | null | undefined | Child[]} Child */

/** @type {WeakMap<Node, Spec>} */
const specs = new WeakMap();

/** Control characters and bidirectional overrides, which could hide or reorder the text around them. */
const invisible = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** @param {string} text */
export function printable(text) {
  return text.replace(invisible, (c) => `\\u${c.charCodeAt(0).toString(16).padStart(4, "0")}`);
}

/**
 * Describes an element. The attribute `key` identifies it among its siblings. `value`, `model` and event handlers are
 * set as properties, and `share` as the CSS variable --share. `sync` is called with the element after each update.
 * @param {string} tag with optional classes, as in "span.badge.ok"
 * @param {Record<string, unknown>} attributes
 * @param {Child[]} children
 * @returns {Spec}
 */
export function h(tag, attributes = {}, ...children) {
  const [name, ...classes] = tag.split(".");
  if (classes.length > 0) attributes = { ...attributes, class: [...classes, attributes.class || ""].join(" ").trim() };
  return { tag: name, attributes, children: flatten(children) };
}

/**
 * @param {Child} child
 * @returns {Content[]}
 */
function flatten(child) {
  if (Array.isArray(child)) return child.flatMap(flatten);
  return child ? [child] : [];
}

/**
 * Updates the children of root. If the focused element is gone afterwards, its nearest focusable ancestor takes over.
 * @param {HTMLElement} root
 * @param {Child} content
 */
export function render(root, content) {
  /** @type {HTMLElement[]} */
  const path = [];
  for (let e = document.activeElement; e instanceof HTMLElement && root.contains(e); e = e.parentElement) path.push(e);
  updateChildren(root, flatten(content));
  if (document.activeElement === path[0]) return;
  path.find((e, i) => e.isConnected && (i === 0 || e.hasAttribute("tabindex")))?.focus({ preventScroll: true });
}

/** @param {Content | undefined} content */
function identity(content) {
  if (typeof content !== "object") return "#text";
  return `${content.tag} ${content.attributes.key ?? ""}`;
}

/**
 * @param {HTMLElement} parent
 * @param {Content[]} children
 */
function updateChildren(parent, children) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const node of parent.childNodes) {
    const id = identity(specs.get(node));
    if (!unused.get(id)?.push(node)) unused.set(id, [node]);
  }
  const nodes = children.map((child) => unused.get(identity(child))?.shift() ?? create(child));
  for (const node of [...unused.values()].flat()) node.remove();
  let next = parent.firstChild;
  nodes.forEach((node, i) => {
    if (node === next) next = next.nextSibling;
    else parent.insertBefore(node, next);
    update(node, children[i]);
  });
}

/** @param {Content} content */
function create(content) {
  return typeof content === "string" ? document.createTextNode("") : document.createElement(content.tag);
}

/**
 * @param {ChildNode} node
 * @param {Content} content
 */
function update(node, content) {
  if (typeof content === "string") {
    const text = printable(content);
    if (node.nodeValue !== text) node.nodeValue = text;
    return;
  }
  const element = /** @type {HTMLElement} */ (node);
  const old = specs.get(element);
  if (old === content) return;
  specs.set(element, content);
  if (!("model" in content.attributes)) updateChildren(element, content.children); // a model's element draws itself
  for (const name of Object.keys({ ...old?.attributes, ...content.attributes })) {
    const value = content.attributes[name];
    if (value !== old?.attributes[name]) setAttribute(element, name, value);
  }
}

/**
 * @param {HTMLElement} element
 * @param {string} name
 * @param {unknown} value
 */
function setAttribute(element, name, value) {
  if (name === "key") return;
  if (name === "share") element.style.setProperty("--share", String(value));
  else if (name === "sync" && typeof value === "function") value(element);
  else if (name === "value" || name === "model" || name.startsWith("on")) Reflect.set(element, name, value);
  else if (value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, printable(String(value)));
}
