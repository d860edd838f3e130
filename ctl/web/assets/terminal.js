// Connects xterm.js to the WebSocket at the page's own URL. `terminal.rs` describes the messages.

import { FitAddon } from "./vendor/xterm-addon-fit/addon-fit.mjs";
import { Terminal } from "./vendor/xterm/xterm.mjs";

const MESSAGE_BYTES = 16384;

const [element, status, reconnect] = ["terminal", "terminal-status", "reconnect"].map((id) =>
  document.getElementById(id),
);
const { fontFamily, backgroundColor, color } = getComputedStyle(element.parentElement);
const terminal = new Terminal({
  fontFamily,
  fontSize: 13,
  lineHeight: 1.2,
  minimumContrastRatio: 4.5,
  scrollback: 5000,
  theme: { background: backgroundColor, foreground: color },
});
const fit = new FitAddon();
let socket;

const size = () => String(new URLSearchParams({ columns: terminal.cols, rows: terminal.rows }));

function open() {
  if (socket) {
    socket.onclose = null;
    socket.close();
  }
  let reason = "the connection was lost";
  status.textContent = "Connecting…";
  socket = new WebSocket(`${location.origin.replace("http", "ws")}${location.pathname}?${size()}`);
  socket.binaryType = "arraybuffer";
  socket.onopen = () => {
    status.textContent = "Connected. Ctrl+Shift+V pastes, and Shift+Tab leaves the terminal.";
    send(size());
  };
  socket.onmessage = ({ data }) => (typeof data === "string" ? (reason = data) : terminal.write(new Uint8Array(data)));
  socket.onclose = () => (status.textContent = `Disconnected: ${reason}.`);
  terminal.reset();
  terminal.focus();
}

function send(message) {
  if (socket?.readyState === WebSocket.OPEN) socket.send(message);
}

function sendInput(bytes) {
  for (let at = 0; at < bytes.length; at += MESSAGE_BYTES) send(bytes.subarray(at, at + MESSAGE_BYTES));
}

terminal.loadAddon(fit);
terminal.open(element);
terminal.onData((text) => sendInput(new TextEncoder().encode(text)));
terminal.onBinary((text) => sendInput(Uint8Array.from(text, (byte) => byte.charCodeAt(0))));
terminal.onResize(() => send(size()));
terminal.attachCustomKeyEventHandler((event) => !(event.key === "Tab" && event.shiftKey));
fit.fit();
new ResizeObserver(() => fit.fit()).observe(element);
reconnect.addEventListener("click", open);
addEventListener("pagehide", () => socket.close());
open();
