import type { Diagnostic } from "../api";

/** The label and the place of each operation, or of one of its fields. `*` stands for the name of the action's object. */
const places: Record<string, [label: string, path: string]> = {
  backup: ["Back it up", "containers/*/backups"],
  "backup list": ["See the backups", "backups"],
  "backup-schedule set": ["Set its schedule", "containers/*/backups"],
  console: ["Read its console log", "containers/*/console"],
  copies: ["See its replica and kept copies", "containers/*/availability"],
  destroy: ["Destroy it on its page", "containers/*"],
  failover: ["Plan its failover", "containers/*/availability"],
  "ha arm": ["Arm failover", "ha"],
  "ha status": ["See where it could start", "ha"],
  "job list": ["See the jobs", "jobs"],
  "master list": ["See the masters", "masters"],
  migrate: ["Migrate it on its page", "containers/*"],
  migrations: ["See its timeline", "migrations/*"],
  "network set": ["Change the network", "networks/*"],
  "network show": ["See the network", "networks/*"],
  "node cordon": ["Cordon the node", "nodes/*"],
  "node recover": ["Recover the node", "nodes/*"],
  "node show": ["See the node", "nodes/*"],
  rebalance: ["Plan a rebalancing", "rebalance"],
  restart: ["Restart it on its page", "containers/*"],
  restore: ["Return the node to service", "nodes/*/maintenance"],
  resume: ["Resume it on its page", "containers/*"],
  set: ["Change its settings", "containers/*/settings"],
  "set diskspace": ["Raise its limit", "containers/*/limits"],
  "set replica": ["Move its replica", "containers/*/availability"],
  show: ["Open its page", "containers/*"],
  start: ["Start it on its page", "containers/*"],
};

/** A link to where a diagnostic's action is taken; nothing if only the command line takes it. */
export function Suggestion({ of }: { of?: Diagnostic }) {
  const a = of?.action;
  const [label, path] = (a && (places[`${a.operation} ${a.field}`] ?? places[a.operation])) ?? [];
  return path ? (
    <a class="suggestion" href={`#/${path.replace("*", encodeURIComponent(a?.object?.name ?? ""))}`}>
      {label}
    </a>
  ) : null;
}
