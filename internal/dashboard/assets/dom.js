// patch gives target the children of source. It keeps the nodes that it can, so that an update
// preserves focus, selection and scroll position. Elements with an ID are matched by it.
export function patch(target, source) {
  const wanted = [...source.childNodes];
  const ids = new Set(wanted.map((node) => node.id));
  const byID = new Map();
  for (const child of [...target.children].filter((child) => child.id)) {
    if (ids.has(child.id)) byID.set(child.id, child);
    else child.remove();
  }
  let cursor = target.firstChild;
  for (const node of wanted) {
    while (byID.has(node.id) && cursor && !cursor.id) cursor = removeAndAdvance(cursor);
    const old = node.id ? byID.get(node.id) : cursor && !cursor.id && cursor.nodeName === node.nodeName && cursor;
    byID.delete(node.id);
    if (old && old === cursor) cursor = cursor.nextSibling;
    else target.insertBefore(old || node, cursor);
    if (old && !old.isEqualNode(node)) update(old, node);
  }
  while (cursor) cursor = removeAndAdvance(cursor);
}

function removeAndAdvance(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

function update(old, node) {
  if (old.nodeType !== Node.ELEMENT_NODE) {
    old.nodeValue = node.nodeValue;
    return;
  }
  for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of node.attributes) old.setAttribute(name, value);
  patch(old, node);
}

const relative = new Intl.RelativeTimeFormat("en");
const units = [["day", 86400], ["hour", 3600], ["minute", 60]];

// showAges replaces the text of the time elements under root with their age.
export function showAges(root) {
  for (const time of root.querySelectorAll("time")) {
    const seconds = (Date.now() - Date.parse(time.dateTime)) / 1000;
    const [unit, size] = units.find(([, size]) => seconds >= size) ?? [];
    const text = unit ? relative.format(-Math.floor(seconds / size), unit) : "just now";
    if (time.textContent !== text) time.textContent = text;
  }
}
