// The masters write for the command line. This turns their commands, flags and CTIDs into the page's links, fields and names.

export type Part = string | { text: string; href: string } | { code: string };
export type NameOf = (ctid: string) => string | undefined;

/** A command's pattern, what the page calls it, and where that is. $1 is the container, node or network that the command names. */
const commands: [string, string, string][] = [
  ["cancel @", "Cancel on $1", "containers/$1"],
  ["migrate @ --cancel", "Cancel on $1", "containers/$1"],
  ["migrate @", "Migrate on $1", "containers/$1"],
  ["start @", "Start on $1", "containers/$1"],
  ["restart @", "Restart on $1", "containers/$1"],
  ["stop(?: --force)? @", "Stop on $1", "containers/$1"],
  ["destroy(?: --force)? @", "Destroy on $1", "containers/$1"],
  ["show @", "the page of $1", "containers/$1"],
  ["console @", "the console log of $1", "containers/$1/console"],
  ["failover @", "Fail over on $1", "containers/$1/availability"],
  ["drop-kept @", "Remove, among the kept copies of $1", "containers/$1/availability"],
  ["snapshot list @", "the snapshots of $1", "containers/$1/snapshots"],
  ["volume list @", "the volumes of $1", "containers/$1/volumes"],
  ["backup-schedule (?:set --all|list)", "the backup policies", "backups"],
  ["backup-schedule set @", "Set schedule on $1", "containers/$1/backups"],
  ["backup-schedule (?:skip|delete) @", "Stop backups on $1", "containers/$1/backups"],
  ["backup list", "Backups", "backups"],
  ["backup @ --repository", "Back up now on $1", "containers/$1/backups"],
  ["set @ --replica none", "Remove replica on $1", "containers/$1/availability"],
  ["set @ --replica", "Set replica on $1", "containers/$1/availability"],
  ["set @ --ha", "the high availability of $1", "containers/$1/availability"],
  ["set @ --(?:diskspace|diskinodes|ram|numproc|swap|cpus)", "the limits of $1", "containers/$1/limits"],
  ["set @ --protect no", "turn off Protected in the settings of $1", "containers/$1/settings"],
  ["set @ --(?:network|ipadd|ipdel)", "the network settings of $1", "containers/$1/settings"],
  ["restore @", "Return to service on $1", "nodes/$1/maintenance"],
  ["evacuate @", "the maintenance of $1", "nodes/$1/maintenance"],
  ["node cordon @", "Cordon on $1", "nodes/$1"],
  ["node show @", "the page of $1", "nodes/$1"],
  ["node (?:list|show)", "Nodes", "nodes"],
  ["network (?:show|forward list|forward remove) @", "the page of $1", "networks/$1"],
  ["network set @ --(?:gateway-node|nat-address|nodes|anti-spoofing)", "Change on $1", "networks/$1"],
  ["network (?:list|default)", "Networks", "networks"],
  ["migrations @", "its timeline", "migrations/$1"],
  ["job (?:show|list)", "Jobs", "jobs"],
  ["events", "Events", "events"],
  ["rolling --resume", "Take over", "rolling"],
  ["rolling --cancel", "Cancel", "rolling"],
  ["rolling", "Rolling maintenance", "rolling"],
  ["rebalance", "Rebalancing", "rebalance"],
  ["ha arm", "Arm failover", "ha"],
  ["ha status", "High availability", "ha"],
  ["master remove @", "Remove on $1", "masters"],
  ["master list", "Masters", "masters"],
  ["template list", "Templates", "templates"],
  ["api-token list", "Users", "users"],
];

/** Flags and the API's options, by the labels of the fields that stand for them. */
const fields: Record<string, string> = {
  "allow-empty": "Volumes that may be empty",
  "anti-affinity": "Anti-affinity groups",
  "bridge-map": "Networks for bridges",
  "gateway-node": "Gateway node",
  "host-is-off": "The host is off",
  "max-data-loss": "Data loss limit",
  "max-downtime": "Downtime limit",
  "new-mac": "New MAC addresses",
  "replica-interval": "Interval",
  "close-sessions": "Close open terminals",
  "disk-bytes": "Disk",
  "memory-bytes": "Memory",
  addresses: "Addresses",
  constraints: "Constraints",
  template: "Template",
  affinity: "Affinity groups",
  as: "Name",
  conf: "Configuration file",
  constraint: "Constraints",
  diskinodes: "Inodes",
  diskspace: "Disk",
  fallback: "If a container cannot move live",
  force: "Force",
  ha: "High availability",
  ipadd: "Addresses",
  ipdel: "Addresses",
  layout: "Layout",
  mode: "Mode",
  nat: "NAT",
  network: "Network",
  nodes: "Nodes",
  ostemplate: "Template",
  pool: "Pool",
  ram: "Memory",
  range: "Address range",
  relax: "Rules that may be broken",
  replace: "Replace",
  replica: "Replica",
  storage: "Storage",
  subnet: "Subnets",
  vlan: "VLAN",
};

const actions: Record<string, string> = {
  AddForward: "forward a port",
  Backup: "export the container",
  BackupToRepository: "back up the container",
  Clone: "clone the container",
  ControlMaintenance: "pause, resume or cancel maintenance",
  ControlPlan: "approve or stop the plan",
  ControlRolling: "advance or end rolling maintenance",
  CordonNode: "cordon or uncordon the node",
  CreateAPIToken: "create a token or login link",
  DropKept: "remove kept copies",
  Exec: "run a command",
  Failover: "fail over",
  Login: "log in",
  RestoreFromRepository: "restore a backup",
  RestoreNode: "return the node to service",
  RevokeAPIToken: "revoke a token",
  SetContainer: "change the container",
  SetHA: "arm or disarm failover",
  SetRebalance: "change the rebalancing settings",
  StartRolling: "start rolling maintenance",
  StepDown: "hand over the leadership",
};

export const words = (camel: string) => camel.replace(/([a-z])([A-Z])/g, "$1 $2").toLowerCase();

/** What a method of the API does: StartContainer is "start the container". */
export function actionOf(method: string): string {
  const name = method.slice(method.lastIndexOf("/") + 1);
  return Object.hasOwn(actions, name) ? (actions[name] ?? name) : words(name).replace(" ", " the ");
}

const phrases: [RegExp, (...groups: string[]) => string][] = [
  [/^requested ([A-Z]\w+)$/, (method) => `asked to ${actionOf(method)}`],
  [/\b(\d+) (\w+)\(s\)/g, (n, noun) => `${n} ${noun}${n === "1" ? "" : "s"}`],
  [/(?<![\d.,])1 (node|container|move|master|CPU)s\b/g, (noun) => `1 ${noun}`],
  [
    /: spread ([\d.]+), achievable ([\d.]+)/,
    (is, best) => `, and moves would even them out by ${Math.round(100 - (100 * Number(best)) / Number(is))}%`,
  ],
  [/ \(debt [\d.e+]+\)/, () => ""],
  [/(\d) %/g, (digit) => `${digit}%`],
  [/\bthe command failed for\b/, () => "the work failed on"],
  [/--sandbox full\b/g, () => "a full sandbox"],
  [/\brepeat the command\b/, () => "repeat this"],
  [/\bevacuate (\S+) --rehearse$/, (nodes) => `rehearse the evacuation of ${nodes}`],
  [/(?<=: )vzctl-cluster ([a-z][\w .-]*)$/, (command) => `'vzctl-cluster ${command}'`],
];

const subject = String.raw`([\w][\w.-]*)`;
const patterns = commands.map(([pattern, text, path]) => ({ test: new RegExp(`^${pattern.replace("@", subject)}(?= |$)`), text, path }));
const commandWords = /^(?:set|node|network|ca|gossip|master|backup|notify|template|volume|user|migrate) \S/;

function command(quoted: string, nameOf: NameOf): Part {
  const line = quoted.slice(1, -1).replace(/^vzctl-cluster /, "");
  for (const { test, text, path } of patterns) {
    const [found, id = ""] = line.match(test) ?? [];
    const name = () => (path.startsWith("containers/") && /^\d+$/.test(id) && nameOf(id)) || id;
    if (found) return { text: text.replace("$1", name), href: `#/${path.replace("$1", id)}` };
  }
  return quoted.includes("vzctl-cluster ") || commandWords.test(line) ? { code: `vzctl-cluster ${line}` } : quoted;
}

function container(ctid: string, name: string | undefined): Part {
  return name ? { text: name, href: `#/containers/${ctid}` } : ctid;
}

const ctid = String.raw`(\d{3,})(?![\w/]|\.\d)`;
const before = String.raw`(?:[Cc]ontainers? \(?|(?:backup|restore|import|snapshot|suspend|delete|move) of |room for |keeps it with )(?:\d+(?:, | and ))*`;

/** In order; what one rule has made is not looked at again. */
const rules: [RegExp, (nameOf: NameOf, ...match: string[]) => Part][] = [
  [/(?<!\w)'[a-z][^']*'(?!\w)|`vzctl-cluster [^`]*`/g, (nameOf, quoted) => command(quoted, nameOf)],
  [
    /(?<![\w-])--([a-z][a-z-]*)|`([a-z_.]+)`|^(spec\.[a-z_.]+)/g,
    (_, all, flag, quoted, leading) => {
      const name = flag || (quoted || leading).replace(/.*\./, "").replaceAll("_", "-");
      return Object.hasOwn(fields, name) ? `“${fields[name]}”` : { code: all.replaceAll("`", "") };
    },
  ],
  [/(?<=[Cc]ontainer )(\d{3,}) \(([\w.-]+)\)/g, (_, __, id, name) => container(id, name)],
  [/(?<![\w.]|process |pid )(\d{3,}) \(([\w.-]+)\)/gi, (nameOf, all, id, name) => (nameOf(id) === name ? container(id, name) : all)],
  [new RegExp(`(?<=${before})${ctid}`, "g"), (nameOf, id) => container(id, nameOf(id))],
  [/(?<=^|: |rehearse )\d{3,}(?= from \S+ to )/g, (nameOf, id) => container(id, nameOf(id))],
];

export function reword(text: string, nameOf: NameOf): Part[] {
  let parts: Part[] = [phrases.reduce((t, [pattern, say]) => t.replace(pattern, (_, ...groups) => say(...groups)), text)];
  for (const [pattern, make] of rules) {
    parts = parts.flatMap((part) => {
      if (typeof part !== "string") return [part];
      const out: Part[] = [];
      let at = 0;
      for (const m of part.matchAll(pattern)) {
        out.push(part.slice(at, m.index), make(nameOf, ...Array.from(m, (group) => group ?? "")));
        at = m.index + m[0].length;
      }
      return joined([...out, part.slice(at)]);
    });
  }
  return parts;
}

/** Joins adjacent texts, so that the next rule sees their context. */
function joined(parts: Part[]): Part[] {
  const out: Part[] = [];
  for (const part of parts) {
    const last = out.at(-1);
    if (typeof part === "string" && typeof last === "string") out[out.length - 1] = last + part;
    else if (part !== "") out.push(part);
  }
  return out;
}

export const plain = (parts: Part[]) => parts.map((p) => (typeof p === "string" ? p : "code" in p ? p.code : p.text)).join("");

/** Reads an evacuation's warnings as Maintenance.WarnsOfFixedGateway in pkg/cluster does. */
export const isFixedGateway = (node: string, warnings?: string[] | null) =>
  !!warnings?.some((w) => w.startsWith(`node ${node}: its bridge `));
