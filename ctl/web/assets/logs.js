// The log viewer.

const LINES_SHOWN = 2000;
const END_TOLERANCE_PX = 24;

const byId = (id) => document.getElementById(id);
let shownQuery = location.search;
let isRestarted = false;

// Prepares for a new stream, which repeats the end of the log. With the same filter, the old lines stay until then.
export function restartLog() {
  isRestarted = true;
  if (shownQuery !== location.search) {
    byId("log")?.replaceChildren();
    showSummary("");
  }
  shownQuery = location.search;
}

// Shows the number of lines and what they lack, which the server has escaped.
export function showSummary(html) {
  const summary = byId("log-summary");
  if (summary) summary.innerHTML = html;
}

// Merges sorted lines, which the server has escaped, into the log by time.
export function appendLines(html) {
  const log = byId("log");
  if (!log) return;
  if (isRestarted) log.replaceChildren();
  isRestarted = false;
  const batch = Object.assign(document.createElement("template"), { innerHTML: html }).content;
  let earlier = log.lastElementChild;
  for (const line of [...batch.children].reverse()) {
    while (earlier && Number(earlier.dataset.at) > Number(line.dataset.at)) earlier = earlier.previousElementSibling;
    log.insertBefore(line, earlier ? earlier.nextSibling : log.firstChild);
  }
  for (let excess = log.childElementCount - LINES_SHOWN; excess > 0; excess--) log.firstElementChild.remove();
  follow();
}

function follow() {
  if (byId("follow").checked) byId("log").scrollTop = byId("log").scrollHeight;
}

function trackScroll({ target }) {
  if (target.id !== "log") return;
  byId("follow").checked = target.scrollHeight - target.scrollTop - target.clientHeight < END_TOLERANCE_PX;
}

document.addEventListener("change", ({ target }) => target.id === "follow" && follow());
document.addEventListener("scroll", trackScroll, { capture: true });
