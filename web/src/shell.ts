import { FitAddon } from "@xterm/addon-fit";
import { Terminal } from "@xterm/xterm";

/** Connects a terminal in element to a shell in the container, until signal aborts. This module is loaded on first use. */
export function openShell(element: HTMLElement, ctid: string, signal: AbortSignal, ended: (why: string) => void) {
  // The container is not trusted, so the links that it prints do nothing.
  const term = new Terminal({ fontSize: 14, fontFamily: "monospace", theme: { background: "#0d1117" }, linkHandler: { activate() {} } });
  const fit = new FitAddon();
  term.loadAddon(fit);
  term.open(element);
  term.attachCustomKeyEventHandler((e) => !(e.key === "Tab" && e.shiftKey)); // the keyboard's way out
  const socket = new WebSocket(`wss://${location.host}/v1/containers/${ctid}/terminal`);
  socket.binaryType = "arraybuffer";
  const send = (data: string | Uint8Array<ArrayBuffer>) => socket.readyState === WebSocket.OPEN && socket.send(data);
  const resize = () => {
    fit.fit();
    send(JSON.stringify({ rows: term.rows, cols: term.cols }));
  };
  let why = "The connection was lost.";
  socket.onopen = () => {
    resize();
    term.focus();
  };
  socket.onmessage = ({ data }) => {
    if (typeof data !== "string") return term.write(new Uint8Array(data));
    const last: { exit_code?: number; detail?: string } = JSON.parse(data);
    why = last.detail ?? `The shell has ended with exit code ${last.exit_code}.`;
  };
  socket.onclose = () => ended(why);
  term.onData((text) => send(new TextEncoder().encode(text)));
  term.onBinary((text) => send(Uint8Array.from(text, (c) => c.charCodeAt(0))));
  const sizes = new ResizeObserver(resize);
  sizes.observe(element);
  signal.addEventListener("abort", () => {
    sizes.disconnect();
    socket.close();
    term.dispose();
  });
}
