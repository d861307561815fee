// Describes the page as plain objects and patches the DOM to match, so an update keeps focus, selection and scroll
// position. Strings only ever become text nodes or attribute values.

/**
 * `key` identifies an element among its siblings, `onNAME` is a listener, and `--NAME` a CSS variable.
 * @typedef {Record<string, string | number | boolean | null | undefined | ((event: Event) => void)>} Props
 * @typedef {{tag: string, props: Props, children: (View | string)[]}} View
 * @typedef {View | string | false | null | undefined} Child
 */

const SVG = new Set(["svg", "path"]);

/** @type {WeakMap<Node, View>} */
const rendered = new WeakMap();

/**
 * @param {string} tag
 * @param {Props} props
 * @param {...(Child | Child[])} children
 * @returns {View}
 */
export function h(tag, props, ...children) {
  return { tag, props, children: children.flat().flatMap((child) => (child ? [child] : [])) };
}

/**
 * @param {Element} parent
 * @param {(View | string)[]} views
 */
export function patch(parent, views) {
  const spare = new Map();
  for (const node of parent.childNodes) {
    const key = keyOf(rendered.get(node) ?? (node instanceof Text ? "" : h("foreign", {})));
    spare.set(key, [...(spare.get(key) ?? []), node]);
  }
  const nodes = views.map((view) => update(spare.get(keyOf(view))?.shift() ?? create(view), view));
  for (const node of [...spare.values()].flat()) node.remove();
  let next = parent.firstChild;
  for (const node of nodes) {
    // Moving an element would take the focus from it, so its siblings move instead.
    if (node === next || (node.parentNode === parent && node.contains(document.activeElement))) next = node.nextSibling;
    else parent.insertBefore(node, next);
  }
}

/** @param {View | string} view */
function keyOf(view) {
  return typeof view === "string" ? "#text" : `${view.tag} ${view.props.key ?? ""}`;
}

/** @param {View | string} view */
function create(view) {
  if (typeof view === "string") return new Text();
  return SVG.has(view.tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", view.tag)
    : document.createElement(view.tag);
}

/**
 * @param {ChildNode} node
 * @param {View | string} view
 */
function update(node, view) {
  if (typeof view === "string") {
    if (node.textContent !== view) node.textContent = view;
  } else if (node instanceof HTMLElement || node instanceof SVGElement) {
    const before = rendered.get(node)?.props ?? {};
    for (const name of Object.keys({ ...before, ...view.props })) {
      const value = view.props[name];
      if (name === "key" || value === before[name]) continue;
      if (name.startsWith("on")) Reflect.set(node, name, typeof value === "function" ? value : null);
      else if (name.startsWith("--")) node.style.setProperty(name, String(value ?? ""));
      else if (name === "value") Reflect.set(node, name, value);
      else if (value === false || value === null || value === undefined) node.removeAttribute(name);
      else node.setAttribute(name, value === true ? "" : String(value));
    }
    rendered.set(node, view);
    patch(node, view.children);
  }
  return node;
}
