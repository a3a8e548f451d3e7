import { localTime, patch, showTimes } from "./dom.js";
import { followLogs } from "./logs.js";
import { follow, refusalOf } from "./stream.js";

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
    element("refused-link").hidden = true;
    document.title = "Log in · Skep";
    showConnection("");
    element("token").focus();
    return;
  }
  // Browsers allow six connections to a host, and a hidden tab would only load the manager.
  if (document.hidden) return;
  let logQuery, logStream, updated;
  follow(`/data${location.pathname}${location.search}`, token, signal, {
    received({ html }) {
      updated = new Date();
      if (!html) return;
      show(html);
      showConnection("");
      const query = page.querySelector("[data-logs]")?.dataset.logs;
      element("logs").hidden = !query;
      if (query === logQuery) return;
      // A service that is created again has the same name, but a new ID.
      logQuery = query;
      logStream?.abort();
      logStream = new AbortController();
      if (query) followLogs(query, token, AbortSignal.any([signal, logStream.signal]));
    },
    failed(reason) {
      const age = updated ? ` This page is from ${localTime(updated)}.` : "";
      showConnection(`Disconnected: ${reason}.${age} Retrying…`);
    },
    rejected(reason) {
      // Another tab may have logged in since.
      if (localStorage.getItem(tokenKey) === token) logOut(`Not logged in: ${reason.trim()}.`);
    },
  });
}

// show displays HTML from the server's templates, which have escaped all user text.
function show(html) {
  const parsed = document.createElement("template");
  parsed.innerHTML = html;
  // In a crash loop, a failed task is removed within seconds. Its page stays readable.
  if (parsed.content.getElementById("not-found") && element("removed")) {
    element("removed").hidden = false;
    element("no-leader").hidden = parsed.content.getElementById("no-leader").hidden;
    return;
  }
  showTimes(parsed.content);
  patch(page, parsed.content);
  document.title = `${page.querySelector("h1").textContent} · Skep`;
}

function connectionState(problem) {
  if (problem) return ["disconnected", "bad"];
  if (page.querySelector("#no-leader:not([hidden])")) return ["no leader", "warning"];
  return ["live", "good"];
}

function showConnection(problem) {
  const badge = element("connection");
  const [text, tone] = connectionState(problem);
  if (badge.textContent !== text) badge.textContent = text;
  badge.className = `private badge ${tone}`;
  const banner = element("disconnected");
  if (banner.textContent !== problem) banner.textContent = problem; // screen readers repeat each change
  banner.hidden = !problem;
  page.classList.toggle("stale", Boolean(problem));
}

// Pasted text may have spaces or invisible characters, which a header cannot carry.
const cleanToken = (text) => text.replace(/[^!-~]/g, "").slice(0, 200) || "-";

function logIn(token) {
  localStorage.setItem(tokenKey, token);
  element("login-error").textContent = "";
  element("refused-link").hidden = true;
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
  if (localStorage.getItem(tokenKey)) replaceLogin(cleanToken(token));
  else logIn(cleanToken(token));
  return true;
}

// replaceLogin tries a token first, because all tabs share the stored one.
async function replaceLogin(token) {
  const refusal = await refusalOf(`/data${location.pathname}`, token);
  if (!refusal) return logIn(token);
  element("refused-link").textContent = `This link was refused: ${refusal}. The earlier login is used instead.`;
  element("refused-link").hidden = false;
  connect();
}

element("login").addEventListener("submit", (event) => {
  event.preventDefault();
  logIn(cleanToken(element("token").value));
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
