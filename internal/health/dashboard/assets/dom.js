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
const zoned = new Intl.DateTimeFormat("en", { timeZoneName: "short" });
const units = [["day", 86400], ["hour", 3600], ["minute", 60]];

// localTime formats a date in the browser's time zone: "2026-12-26 00:59:55 GMT+1".
export function localTime(date) {
  const time = new Date(date - date.getTimezoneOffset() * 60000).toISOString().slice(0, 19).replace("T", " ");
  return `${time} ${zoned.formatToParts(date).find((part) => part.type === "timeZoneName").value}`;
}

function age(date) {
  const seconds = (Date.now() - date) / 1000;
  const [unit, size] = units.find(([, size]) => seconds >= size) ?? [];
  return unit ? relative.format(-Math.floor(seconds / size), unit) : "just now";
}

// showTimes replaces the text of the time elements under root with their age, or their local time.
export function showTimes(root) {
  for (const time of root.querySelectorAll("time")) {
    const text = (time.matches(".exact") ? localTime : age)(new Date(time.dateTime));
    if (time.textContent !== text) time.textContent = text;
  }
}
