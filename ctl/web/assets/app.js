// The controls of a page. Updates replace elements, so all listeners are on the document.

import "./clipboard.js";
import { announceLogout, connect } from "./live.js";

const FILTER_DELAY_MS = 200;
// A log search runs on every node.
const SEARCH_DELAY_MS = 600;
const TOAST_MS = 6000;

const byId = (id) => document.getElementById(id);
const [dialog, toast] = [byId("dialog"), byId("toast")];
let filterTimer, toastTimer;
let hasUnsavedInput = false;

function on(type, selector, handle) {
  document.addEventListener(type, (event) => {
    const element = event.target.closest?.(selector);
    if (element) handle(element);
  });
}

function applyFilters() {
  const url = new URL(location);
  url.searchParams.delete("page");
  for (const { value, dataset } of document.querySelectorAll("[data-parameter]")) {
    if (value) url.searchParams.set(dataset.parameter, value);
    else url.searchParams.delete(dataset.parameter);
  }
  history.replaceState(null, "", url);
  connect();
}

function expireToast() {
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => toast.replaceChildren(), TOAST_MS);
}

on("click", "#skip", () => byId("main").focus());
on("click", "#menu", (menu) => (menu.ariaExpanded = String(menu.ariaExpanded !== "true")));
on("click", "[data-close]", () => dialog.close());
on("submit", "#logout", announceLogout);

on("input", "[data-parameter]", () => {
  clearTimeout(filterTimer);
  filterTimer = setTimeout(applyFilters, byId("log") ? SEARCH_DELAY_MS : FILTER_DELAY_MS);
});

on("input", "#replicas", (input) => {
  const code = dialog.querySelector(".command code");
  code.textContent = code.textContent.replace(/[^=]*$/, input.value);
});

on("input", "#policy", (input) => {
  const word = `'${input.value.trim().replaceAll("'", "'\\''")}'`;
  const { dump, hooks, volume } = input.dataset;
  const parts = input.value.split(",").map((part) => part.trim());
  const kept = ["off", "default"].includes(parts[0]) ? "" : (parts.includes("mode=dump") ? dump : "") + hooks;
  dialog.querySelector(".command code").textContent = `shoal volume update --backup ${word}${kept} ${volume}`;
});

// Only the text that was previewed can be deployed.
on("input", "form.planned", (form) => {
  htmx.trigger(form, "htmx:abort");
  byId("plan").replaceChildren();
  hasUnsavedInput = true;
});

addEventListener("beforeunload", (event) => hasUnsavedInput && event.preventDefault());

document.addEventListener("htmx:after:request", ({ detail: { ctx } }) => {
  if (ctx.response.raw.ok) hasUnsavedInput &&= !ctx.hx?.redirect;
});

document.addEventListener("keydown", (event) => {
  if (event.key === "/" && byId("filter") && !event.target.matches("input, textarea")) {
    event.preventDefault();
    byId("filter").focus();
  }
});

document.addEventListener("htmx:after:swap", ({ detail: { ctx } }) => {
  if (ctx.target === dialog) {
    dialog.showModal();
  } else if (ctx.hx?.retarget === "#toast") {
    dialog.close();
    expireToast();
  } else if (ctx.target?.id === "dialog-error" && !dialog.open) {
    dialog.showModal();
  } else if (ctx.target?.id === "plan") {
    ctx.target.scrollIntoView({ block: "nearest" });
  }
});

document.addEventListener("htmx:error", ({ detail: { ctx } }) => {
  const caveat = ctx?.request.method === "POST" ? " Check whether the change was applied before you retry." : "";
  const message = Object.assign(document.createElement("p"), {
    className: "notice bad",
    role: "alert",
    textContent: `The dashboard's server does not respond.${caveat}`,
  });
  (dialog.open ? byId("dialog-error") : toast).replaceChildren(message);
  expireToast();
});

connect();
