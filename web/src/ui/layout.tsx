import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";
import type { Schema } from "../api";
import { bytes } from "../format";

type Children = { children?: ComponentChildren };

const tones: Record<string, string> = Object.fromEntries(
  Object.entries({
    good: "online running done moved drained rehearsed armed ready current leader ok",
    busy: "creating destroying draining restoring prepare copy switch committed moving migrating advised starting stopping filling",
    warn: "unknown cordoned paused incomplete fell-back left aborting frozen skipped rehearsal-failed disarmed stale",
    bad: "offline failed blocked problem lost unhealthy unreachable denied",
  }).flatMap(([tone, states]) => states.split(" ").map((state) => [state, tone])),
);

export const toneOf = (state: string) => tones[state] ?? "idle";

export const Badge = ({ state, tone }: { state?: string | false; tone?: string }) =>
  state ? <span class={`badge ${tone ?? toneOf(state)}`}>{state}</span> : null;

/** A job that runs has not succeeded yet, so it is not green. */
export const JobBadge = ({ state }: { state: string }) => <Badge state={state} tone={state === "running" ? "busy" : undefined} />;

export function Heading({ title, badges, children }: { title: string; badges?: ComponentChildren } & Children) {
  useEffect(() => {
    document.title = `${title} · vzcluster`;
  }, [title]);
  return (
    <div class="heading">
      <h1>{title}</h1>
      {badges}
      <div class="actions">{children}</div>
    </div>
  );
}

export const Tabs = ({ base, tabs, current }: { base: string; tabs: { path: string; title: string }[]; current?: string }) => (
  <nav class="tabs" aria-label="Sections">
    {tabs.map((t) => (
      <a key={t.path} href={`#/${base}/${t.path}`} aria-current={t.path === current ? "page" : undefined}>
        {t.title}
      </a>
    ))}
  </nav>
);

export const Card = ({ title, actions, children }: { title: string; actions?: ComponentChildren } & Children) => (
  <section class="card" aria-label={title}>
    <header>
      <h2>{title}</h2>
      <div class="actions">{actions}</div>
    </header>
    {children}
  </section>
);

export const Stat = ({ label, value, children }: { label: string; value: ComponentChildren } & Children) => (
  <div class="card stat">
    <span>{label}</span>
    <strong>{value}</strong>
    <small>{children}</small>
  </div>
);

export function Meter({ label, value, of, text, plain }: { label: string; value: number; of: number; text?: string; plain?: boolean }) {
  const share = of > 0 ? value / of : 0;
  const tone = plain || share < 0.8 ? "busy" : share < 0.95 ? "warn" : "bad";
  return (
    <div class="meter">
      <span>{label}</span>
      <div class="track">
        <div class={tone} style={{ width: `${Math.min(share, 1) * 100}%` }} />
      </div>
      <span>{text ?? `${Math.round(share * 100)}%`}</span>
    </div>
  );
}

export const MoveMeter = ({ move }: { move: Pick<Schema["MoveProgress"], "what" | "done_bytes" | "total_bytes" | "rate_bps"> }) => (
  <Meter
    plain
    label={move.what ?? ""}
    value={move.done_bytes}
    of={move.total_bytes}
    text={move.rate_bps ? `${bytes(move.rate_bps)}/s` : bytes(move.done_bytes)}
  />
);

/** Names and values; those without a value are left out. */
export const Facts = ({ of }: { of: Record<string, ComponentChildren> }) => (
  <dl>{Object.entries(of).flatMap(([name, value]) => (value ? [<dt key={name}>{name}</dt>, <dd key={`${name}=`}>{value}</dd>] : []))}</dl>
);

/** What has to be typed in a shell, since the page cannot do it. */
export const Command = ({ children }: Children) => <pre class="command">{children}</pre>;
