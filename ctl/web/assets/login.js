// Skips the login form where no input is needed.

import "./clipboard.js";

const form = document.getElementById("login");
const { code, next } = form.elements;
const isHosted = "hosted" in form.dataset;

if (code && !isHosted) {
  form.querySelector("button").disabled = true;
  form.submit();
} else if (isHosted && !code && !document.querySelector("[role=alert]")) {
  // A link from another site arrives without the SameSite=Strict cookie, but this request has it.
  const url = `/${next.value}`;
  if ((await fetch(url, { method: "HEAD", redirect: "manual" })).ok) location.replace(url);
}
