import { localTime } from "./dom.js";
import { follow } from "./stream.js";

const maxLines = 1000;
const box = document.getElementById("log-lines");
const status = document.getElementById("log-status");
const filter = document.getElementById("log-filter");
const matches = document.getElementById("log-matches");

filter.addEventListener("input", () => {
  applyFilter();
  box.scrollTop = box.scrollHeight;
});

// applyFilter hides the lines that lack a word of the filter. It runs in the browser, on redacted
// text, so that it cannot confirm a hidden value.
function applyFilter() {
  const words = filter.value.toLowerCase().match(/\S+/g) ?? [];
  let shown = 0;
  for (const row of box.children) {
    const text = [...row.children].map((part) => part.textContent.toLowerCase()).join(" ");
    row.hidden = !words.every((word) => text.includes(word));
    if (!row.hidden) shown++;
  }
  matches.textContent = words.length ? `${shown} of the last ${box.childElementCount} lines match.` : "";
}

// followLogs shows the logs that query selects until signal is aborted.
export function followLogs(query, token, signal) {
  follow(`/data/logs?${query}`, token, signal, {
    opened() {
      box.replaceChildren(); // a new stream repeats the last lines
      applyFilter();
      status.textContent = "";
    },
    received({ lines, end }) {
      if (lines) append(lines);
      if (end) status.textContent = end;
    },
    failed(reason) {
      status.textContent = `The logs are disconnected: ${reason}. Retrying…`;
    },
    rejected() {}, // the page's own stream shows the login form
  });
}

function append(lines) {
  const following = box.scrollHeight - box.scrollTop - box.clientHeight < 8;
  for (const { time, task, text, stderr } of lines.slice(-maxLines)) {
    const row = document.createElement("div");
    row.dataset.time = time;
    row.classList.toggle("stderr", Boolean(stderr));
    for (const part of [localTime(new Date(time / 1000)), task, text]) {
      row.appendChild(document.createElement("span")).textContent = part;
    }
    // Lines arrive node by node, not in order of time.
    let previous = box.lastChild;
    while (previous && Number(previous.dataset.time) > time) previous = previous.previousSibling;
    box.insertBefore(row, previous ? previous.nextSibling : box.firstChild);
  }
  for (let excess = box.childElementCount - maxLines; excess > 0; excess--) box.firstChild.remove();
  applyFilter();
  if (following) box.scrollTop = box.scrollHeight;
}
