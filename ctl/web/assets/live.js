// The page's stream of server-sent events. The page counts as live only while the stream confirms it.

import { appendLines, restartLog, showSummary } from "./logs.js";

// The server sends an event at least every 17 s, and every 9 s while the page is live.
const SILENCE_MS = { live: 12000, connecting: 12000, stale: 20000 };
const RETRY_MS = 1000;

const app = document.getElementById("app");
const otherTabs = new BroadcastChannel("logout");
let source, timer;

const handlers = {
  async content(html) {
    setState("live");
    const hadLog = document.getElementById("log");
    await htmx.swap({ sourceElement: app, target: app, text: html, swap: "innerMorph" });
    document.title = `${app.querySelector("h1").textContent} · Shoal`;
    // Lines that arrived before the viewer existed are requested again.
    if (!hadLog && document.getElementById("log")) connect();
    if (document.getElementById("terminal")) import("./terminal.js");
  },
  unchanged: () => setState("live"),
  stale: (reason) => setState("stale", reason),
  rejected: retryBecause,
  logs: appendLines,
  summary: showSummary,
  logout() {
    disconnect();
    location.assign(`/login?${new URLSearchParams({ next: relativeUrl() })}`);
  },
};

// Opens the stream for the current URL. A hidden tab has none: it would cost the cluster work, and the browser one of
// its six connections to the host.
export function connect() {
  disconnect();
  if (document.hidden) {
    document.body.dataset.connection = "connecting";
    return;
  }
  restartLog();
  source = new EventSource(`live/${relativeUrl()}`);
  source.onerror = retry;
  for (const [name, handle] of Object.entries(handlers)) {
    source.addEventListener(name, ({ data }) => handle(JSON.parse(data)));
  }
  expectEvent();
}

// Has the other tabs leave too, which ends their streams and terminals.
export function announceLogout() {
  disconnect();
  addEventListener("pagehide", () => otherTabs.postMessage(null));
}

function relativeUrl() {
  return location.pathname.slice(new URL(document.baseURI).pathname.length) + location.search;
}

function setState(state, reason = "") {
  document.body.dataset.connection = state;
  const outage = document.getElementById("outage");
  // Screen readers would repeat the alert on every assignment.
  if (outage.textContent !== reason) outage.textContent = reason;
  expectEvent();
}

function expectEvent() {
  clearTimeout(timer);
  timer = setTimeout(retry, SILENCE_MS[document.body.dataset.connection]);
}

function retry() {
  retryBecause("The dashboard's server is unreachable.");
}

function retryBecause(reason) {
  setState("stale", reason);
  disconnect();
  timer = setTimeout(connect, RETRY_MS);
}

function disconnect() {
  clearTimeout(timer);
  source?.close();
}

otherTabs.onmessage = handlers.logout;
document.addEventListener("visibilitychange", connect);
addEventListener("offline", retry);
