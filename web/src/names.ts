// The names of containers, for records and texts that have only a CTID.
import { api, ok, onContainer, orNull } from "./api";
import { useChanges, useLoad } from "./hooks";
import { allPages, containerPages } from "./lists";

const lifetime = 60_000;
const known = new Map<string, { name?: string; at: number }>();
const wanted = new Set<string>();
const updates = new EventTarget();
let asking = false;

export function remember(containers: { ctid: string; name?: string }[]) {
  const changed = containers.some((c) => known.get(c.ctid)?.name !== c.name);
  for (const c of containers) known.set(c.ctid, { name: c.name, at: Date.now() });
  if (changed) updates.dispatchEvent(new Event("change"));
}

/** One request at a time, which keeps within the master's rate limit. A destroyed container keeps the name that it had. */
async function ask() {
  asking = true;
  for (const ctid of wanted) {
    const c = await orNull(ok(api.GET("/v1/containers/{container}", onContainer(ctid)))).catch(() => null);
    remember([c ?? { ctid, name: knownName(ctid) }]);
    wanted.delete(ctid);
  }
  asking = false;
}

export const knownName = (ctid: string) => known.get(ctid)?.name;

function lookUp(ctid: string) {
  if (Date.now() - (known.get(ctid)?.at ?? 0) > lifetime) wanted.add(ctid);
  if (wanted.size > 0 && !asking) ask();
  return knownName(ctid);
}

/** Returns a function that tells a name if it is known. Else it asks for it, and the component renders again. */
export function useNames() {
  useChanges(updates);
  return lookUp;
}

/** Loads all names if they are needed, as to filter by them. */
export function useAllNames(needed: boolean) {
  const load = async () => {
    if (needed) remember(await allPages(containerPages()));
    return true;
  };
  const { data, error } = useLoad(load, String(needed));
  return { ready: !needed || !!data, error };
}
