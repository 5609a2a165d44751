import { createContext } from "preact";
import { useContext, useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";

const roles = ["viewer", "operator", "admin"] as const;
export type Role = (typeof roles)[number];

export const Caller = createContext({ user: "", role: "viewer" });

/** The role that the controls inside need, unless they name one. */
export const Needs = createContext<Role>("operator");

export const includes = (role: string, needs: Role) => roles.indexOf(role as Role) >= roles.indexOf(needs);

/** Whether the session has a role. The master checks it again. */
export function useMay(needs?: Role): boolean {
  const usual = useContext(Needs);
  return includes(useContext(Caller).role, needs ?? usual);
}

/** Fires "change" after each action, so that views load at once. */
const changes = new EventTarget();

export const reload = () => changes.dispatchEvent(new Event("change"));

export const toError = (e: unknown) => (e instanceof Error ? e : new Error(String(e)));

export type Polled<T> = { data?: T; error?: Error };

/**
 * Loads now, again each period while the page is visible, and whenever key changes. A slow load is repeated less often.
 * The last data stays through an error, and until that of a new key has come: `current` is false meanwhile.
 */
export function usePoll<T>(load: () => Promise<T>, key = "", period = 2000, afterActions = true): Polled<T> & { current: boolean } {
  const [state, setState] = useState<Polled<T> & { key?: string }>({});
  const latest = useRef(load);
  latest.current = load;
  useEffect(() => {
    let timer = 0;
    let turn = 0;
    const tick = async () => {
      clearTimeout(timer);
      const mine = ++turn;
      if (mine > 1 && document.hidden) return;
      const began = performance.now();
      const result = await latest.current().then(
        (data) => ({ data, key, error: undefined }),
        (e) => ({ error: toError(e) }),
      );
      if (mine !== turn) return;
      setState((was) => ({ ...was, ...result }));
      timer = window.setTimeout(tick, Math.max(period, 3 * (performance.now() - began)));
    };
    const stop = new AbortController();
    if (afterActions) changes.addEventListener("change", tick, stop);
    document.addEventListener("visibilitychange", tick, stop);
    tick();
    return () => {
      turn++;
      clearTimeout(timer);
      stop.abort();
    };
  }, [key, period]);
  return { data: state.data, error: state.error, current: state.key === key };
}

/** Loads once for each key. It never returns the answer for another key. */
export function useLoad<T>(load: () => Promise<T>, key = ""): Polled<T> {
  const [state, setState] = useState<Polled<T> & { key?: string }>({});
  useEffect(() => {
    let wanted = true;
    load().then(
      (data) => wanted && setState({ key, data }),
      (e) => wanted && setState({ key, error: toError(e) }),
    );
    return () => {
      wanted = false;
    };
  }, [key]);
  return state.key === key ? state : {};
}

/** Renders again whenever source fires "change". */
export function useChanges(source: EventTarget) {
  const [, setTurn] = useState(0);
  useLayoutEffect(() => {
    const update = () => setTurn((n) => n + 1);
    source.addEventListener("change", update);
    return () => source.removeEventListener("change", update);
  }, [source]);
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
