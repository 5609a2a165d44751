import type { ComponentChildren } from "preact";
import type { Schema } from "./api";
import { bytes } from "./format";

type Children = { children?: ComponentChildren };

const tones: Record<string, string> = Object.fromEntries(
  Object.entries({
    good: "online running done moved drained rehearsed",
    busy: "creating destroying draining restoring prepare copy switch committed moving migrating advised",
    warn: "unknown cordoned paused incomplete fell-back left aborting frozen skipped rehearsal-failed",
    bad: "offline failed blocked problem lost",
  }).flatMap(([tone, states]) => states.split(" ").map((state) => [state, tone])),
);

export const toneOf = (state: string) => tones[state] ?? "idle";

export const Badge = ({ state, tone }: { state?: string | false; tone?: string }) =>
  state ? <span class={`badge ${tone ?? toneOf(state)}`}>{state}</span> : null;

export const Alert = ({ error }: { error?: Error | string }) =>
  error ? (
    <p class="alert" role="alert">
      {typeof error === "string" ? error : error.message}
    </p>
  ) : null;

/** What a view shows until its first data has come. */
export const Pending = ({ error }: { error?: Error }) => (error ? <Alert error={error} /> : <Empty>Loading…</Empty>);

export const Empty = ({ children }: Children) => <p class="empty">{children}</p>;

export const Warnings = ({ of }: { of?: string[] | null }) => (
  <>
    {of?.map((text) => (
      <p class="alert warn" key={text}>
        {text}
      </p>
    ))}
  </>
);

export const Heading = ({ title, badges, children }: { title: string; badges?: ComponentChildren } & Children) => (
  <div class="heading">
    <h1>{title}</h1>
    {badges}
    <div class="actions">{children}</div>
  </div>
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

type TableProps<T> = {
  rows: T[] | null | undefined;
  id: (row: T) => string;
  columns: Record<string, (row: T) => ComponentChildren>;
  empty: string;
};

export function Table<T>({ rows, id, columns, empty }: TableProps<T>) {
  if (!rows?.length) return <Empty>{empty}</Empty>;
  return (
    <div class="scroll">
      <table>
        <thead>
          <tr>
            {Object.keys(columns).map((title) => (
              <th key={title}>{title}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <tr key={id(row)}>
              {Object.entries(columns).map(([title, cell]) => (
                <td key={title}>{cell(row)}</td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

export const NodeLink = ({ name }: { name: string }) => <a href={`#/nodes/${name}`}>{name}</a>;

export const ContainerLink = ({ of }: { of: { ctid: string; name?: string } }) => (
  <a href={`#/containers/${of.ctid}`}>{of.name || of.ctid}</a>
);

export const TimelineLink = ({ id }: { id?: string }) => (id ? <a href={`#/migrations/${id}`}>Timeline</a> : null);

export const Path = ({ from, to }: { from: string; to?: string }) => (
  <span class="nowrap">
    <NodeLink name={from} />
    {to && [" → ", <NodeLink key="to" name={to} />]}
  </span>
);

/** pages are the tokens of the pages up to the one that is shown. */
export const Pager = ({ pages, next, set }: { pages: string[]; next: string; set: (pages: string[]) => void }) =>
  pages.length > 1 || next ? (
    <div class="actions">
      <small>Page {pages.length}</small>
      <button type="button" disabled={pages.length === 1} onClick={() => set(pages.slice(0, -1))}>
        Previous
      </button>
      <button type="button" disabled={!next || pages.includes(next)} onClick={() => set([...pages, next])}>
        Next
      </button>
    </div>
  ) : null;
