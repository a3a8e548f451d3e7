import { localTime } from "./dom.js";
import { follow } from "./stream.js";

const maxLines = 1000;
const box = document.getElementById("log-lines");
const status = document.getElementById("log-status");
const missingNote = document.getElementById("log-missing");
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
  let unseen;
  follow(`/data/logs?${query}`, token, signal, {
    opened() {
      status.textContent = "";
    },
    received({ replay, lines, missing, end }) {
      if (replay) unseen = replayFilter();
      if (lines) append(lines.flatMap(unseen));
      showMissing(missing ?? "");
      if (end) status.textContent = end;
    },
    failed: (reason) => showMissing(`The logs are disconnected: ${reason}. Retrying…`),
    rejected() {}, // the page's own stream shows the login form
  });
}

function showMissing(text) {
  if (missingNote.textContent !== text) missingNote.textContent = text; // screen readers repeat each change
}

// Several lines of a task can have the same key.
const keyOf = ({ taskId, time, stderr }) => `${taskId} ${time} ${Boolean(stderr)}`;

// replayFilter returns a function that gives the rows to add for a line of a new subscription. There are
// none if the pane has that line. If the replay of a task starts after its last row, a remark comes first.
function replayFilter() {
  const shown = new Map();
  const lastTimes = new Map();
  for (const { dataset } of box.children) {
    shown.set(dataset.key, (shown.get(dataset.key) ?? 0) + 1);
    if (dataset.taskId) lastTimes.set(dataset.taskId, Number(dataset.time));
  }
  return (line) => {
    const skipsLines = line.time > (lastTimes.get(line.taskId) ?? Infinity);
    lastTimes.delete(line.taskId);
    const key = keyOf(line);
    if (shown.get(key) > 0) {
      shown.set(key, shown.get(key) - 1);
      return [];
    }
    const remark = { ...line, taskId: "", stderr: true, text: "skep: lines are left out here; 'swarmctl service logs' has them" };
    return skipsLines ? [remark, line] : [line];
  };
}

function append(lines) {
  const following = box.scrollHeight - box.scrollTop - box.clientHeight < 8;
  for (const line of lines.slice(-maxLines)) {
    const { time, task, taskId, text, stderr } = line;
    const row = document.createElement("div");
    Object.assign(row.dataset, { time, taskId, key: keyOf(line) });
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
