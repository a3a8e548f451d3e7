import { patch, showTimes } from "./dom.js";
import { followLogs } from "./logs.js";
import { follow } from "./stream.js";

const tokenKey = "skep-token";
const element = (id) => document.getElementById(id);
const page = element("page");

let streams = new AbortController();

// connect replaces the open streams, or shows the login form if there is no token.
function connect() {
  streams.abort();
  streams = new AbortController();
  const { signal } = streams;
  const token = localStorage.getItem(tokenKey);
  document.body.classList.toggle("logged-in", Boolean(token));
  element("login").hidden = Boolean(token);
  if (!token) {
    page.replaceChildren();
    element("log-lines").replaceChildren();
    element("logs").hidden = true;
    document.title = "Log in · Skep";
    showConnection("");
    element("token").focus();
    return;
  }
  // Browsers allow six connections to a host, and a hidden tab would only load the manager.
  if (document.hidden) return;
  let logs, updated;
  follow(`/data${location.pathname}${location.search}`, token, signal, {
    opened: () => showConnection(""),
    received({ html }) {
      updated = new Date();
      if (!html) return;
      show(html);
      const query = page.querySelector("[data-logs]")?.dataset.logs;
      element("logs").hidden = !query;
      if (query && !logs) followLogs((logs = query), token, signal);
    },
    failed(reason) {
      const age = updated ? ` This page is from ${updated.toLocaleTimeString()}.` : "";
      showConnection(`Disconnected: ${reason}.${age} Retrying…`);
    },
    rejected: (reason) => logOut(`Not logged in: ${reason.trim()}.`),
  });
}

// show displays HTML from the server's templates, which have escaped all user text.
function show(html) {
  const parsed = document.createElement("template");
  parsed.innerHTML = html;
  showTimes(parsed.content);
  patch(page, parsed.content);
  document.title = `${page.querySelector("h1").textContent} · Skep`;
}

function showConnection(problem) {
  const badge = element("connection");
  badge.textContent = problem ? "disconnected" : "live";
  badge.className = `private badge ${problem ? "bad" : "good"}`;
  const banner = element("disconnected");
  if (banner.textContent !== problem) banner.textContent = problem; // screen readers repeat each change
  banner.hidden = !problem;
  page.classList.toggle("stale", Boolean(problem));
}

function logIn(token) {
  // Pasted text may have spaces or invisible characters, which a header cannot carry.
  localStorage.setItem(tokenKey, token.replace(/[^!-~]/g, "").slice(0, 200) || "-");
  element("login-error").textContent = "";
  connect();
}

function logOut(reason) {
  localStorage.removeItem(tokenKey);
  element("login-error").textContent = reason;
  connect();
}

// logInFromLink uses the token in the URL's fragment, which browsers do not send to servers.
function logInFromLink() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (!token) return false;
  history.replaceState(null, "", location.pathname + location.search);
  logIn(token);
  return true;
}

element("login").addEventListener("submit", (event) => {
  event.preventDefault();
  logIn(element("token").value);
  event.target.reset();
});
element("logout").addEventListener("click", () => logOut(""));
addEventListener("hashchange", logInFromLink);
addEventListener("storage", connect);
document.addEventListener("visibilitychange", connect);
document.addEventListener("keydown", (event) => {
  if (event.key !== "/" || event.ctrlKey || event.metaKey || event.target.matches("input")) return;
  event.preventDefault();
  element("search").select();
});

element("search").value = new URLSearchParams(location.search).get("q") ?? "";
for (const link of document.querySelectorAll(".bar nav a")) {
  if (link.pathname === `/${location.pathname.split("/")[1]}`) link.ariaCurrent = "page";
}
setInterval(() => showTimes(page), 5000);
if (!logInFromLink()) connect();
