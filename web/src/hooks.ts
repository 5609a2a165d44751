import { createContext } from "preact";
import { useCallback, useContext, useEffect, useRef, useState } from "preact/hooks";

export const Role = createContext("viewer");

/** Whether the session may change containers and nodes. The master checks it again. */
export const useOperator = () => useContext(Role) !== "viewer";
export const useAdmin = () => useContext(Role) === "admin";

/** Fires "change" after each action, so that views load at once. */
const changes = new EventTarget();

const toError = (e: unknown) => (e instanceof Error ? e : new Error(String(e)));

/** Loads now, again each period while the page is visible, and whenever key changes. The last data stays through an error. */
export function usePoll<T>(load: () => Promise<T>, key = "", period = 2000): { data?: T; error?: Error } {
  const [state, setState] = useState<{ data?: T; error?: Error }>({});
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    let timer = 0;
    let turn = 0;
    const tick = async () => {
      clearTimeout(timer);
      const mine = ++turn;
      if (mine > 1 && document.hidden) return;
      const result = await latest.current().then(
        (data) => ({ data, error: undefined }),
        (e) => ({ error: toError(e) }),
      );
      if (mine !== turn) return;
      setState((was) => ({ ...was, ...result }));
      timer = window.setTimeout(tick, period);
    };
    const stop = new AbortController();
    changes.addEventListener("change", tick, stop);
    document.addEventListener("visibilitychange", tick, stop);
    tick();
    return () => {
      turn++;
      clearTimeout(timer);
      stop.abort();
    };
  }, [key, period]);
  return state;
}

/** Runs what a button or a form does, and keeps its error. */
export function useAction() {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Error>();
  const run = useCallback(async (action: () => Promise<unknown>) => {
    setBusy(true);
    setError(undefined);
    await action().catch((e) => setError(toError(e)));
    setBusy(false);
    changes.dispatchEvent(new Event("change"));
  }, []);
  return { busy, error, run, dismiss: () => setError(undefined) };
}

/** value, once it has stopped changing. */
export function useSettled(value: string): string {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 250);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

const route = () => location.hash.replace(/^#\/?/, "").split("/");

/** The parts of the path in the URL's fragment. */
export function useRoute(): string[] {
  const [parts, setParts] = useState(route);
  useEffect(() => {
    const update = () => setParts(route());
    addEventListener("hashchange", update);
    update();
    return () => removeEventListener("hashchange", update);
  }, []);
  return parts;
}

export function go(path: string) {
  location.hash = `#/${path}`;
}
