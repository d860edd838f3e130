// The copy button of command lines.

document.addEventListener("click", async ({ target }) => {
  const button = target.closest("[data-copy]");
  if (!button) return;
  const code = button.previousElementSibling;
  // The selection is the feedback, and the fallback if the browser denies access to the clipboard.
  getSelection().selectAllChildren(code);
  await navigator.clipboard.writeText(code.textContent);
});
