// Builds elements, and brings the document up to date with them. A string always becomes a text node.

/** @typedef {Node | string | number | false | null | undefined | Content[]} Content */
/** @typedef {Record<string, string | number | false | null | undefined>} Attributes */

const SHAPES = new Set(["svg", "g", "path", "line", "circle", "rect", "text"]);

/**
 * An element. `name` is a tag with classes, as in `p.note`. A link of a picture is `svg:a`.
 * @param {string} name
 * @param {Attributes} attributes
 * @param {Content[]} children
 * @returns {Element}
 */
export function h(name, attributes = {}, ...children) {
  const [tag = "div", ...classes] = name.split(".");
  const element =
    SHAPES.has(tag) || tag === "svg:a"
      ? document.createElementNS("http://www.w3.org/2000/svg", tag.replace("svg:", ""))
      : document.createElement(tag);
  element.classList.add(...classes.filter(Boolean));
  for (const [key, value] of Object.entries(attributes)) {
    if (isShown(value)) element.setAttribute(key, String(value));
  }
  element.append(...nodes(children));
  return element;
}

/** @param {unknown} value */
function isShown(value) {
  return value !== false && value !== null && value !== undefined;
}

/**
 * @param {Content} content
 * @returns {Node[]}
 */
function nodes(content) {
  if (Array.isArray(content)) return content.flatMap(nodes);
  if (content instanceof Node) return [content];
  return isShown(content) ? [document.createTextNode(String(content))] : [];
}

/**
 * Gives an element this content. Nodes that stay are changed in place, so focus, selection and typed text survive. A
 * node with `data-key` is matched by that key, and any other by its position.
 * @param {Element} parent
 * @param {Content} content
 */
export function update(parent, content) {
  const wanted = nodes(content);
  const keys = new Set(wanted.map(identity));
  for (const old of [...parent.childNodes]) {
    if (!keys.has(identity(old))) old.remove();
  }
  const unused = [...parent.childNodes];
  wanted.forEach((node, position) => {
    const found = unused.findIndex((old) => identity(old) === identity(node));
    const [old] = found < 0 ? [] : unused.splice(found, 1);
    const next = old ?? node;
    if (parent.childNodes[position] !== next) parent.insertBefore(next, parent.childNodes[position] ?? null);
    if (old && old !== node) imitate(old, node);
  });
  for (const old of unused) old.remove();
}

/** @param {Node} node */
function identity(node) {
  return node instanceof Element ? `${node.nodeName} ${node.getAttribute("data-key")}` : node.nodeName;
}

/**
 * @param {Node} old
 * @param {Node} node
 */
function imitate(old, node) {
  if (!(old instanceof Element && node instanceof Element)) {
    if (old.nodeValue !== node.nodeValue) old.nodeValue = node.nodeValue;
    return;
  }
  for (const { name } of [...old.attributes]) {
    if (!node.hasAttribute(name)) old.removeAttribute(name);
  }
  for (const { name, value } of node.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  if (old instanceof HTMLInputElement && old !== document.activeElement) old.value = old.defaultValue;
  update(old, [...node.childNodes]);
}

/**
 * Lets a screen reader say a sentence.
 * @param {string} text
 */
export function announce(text) {
  update(part("announcement"), text);
}

/**
 * An element of `index.html`.
 * @param {string} id
 */
export function part(id) {
  return /** @type {HTMLElement} */ (document.getElementById(id));
}
