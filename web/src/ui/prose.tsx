import type { ComponentChildren } from "preact";
import { type Diagnostic, diagnosticOf } from "../api";
import { useNames } from "../names";
import { typeset } from "../typeset";
import { Suggestion } from "./suggestion";

/** Shows a text of the masters. What a user has typed is shown as it is, without this. */
export function Prose({ text }: { text?: string | false }) {
  const nameOf = useNames();
  if (!text) return null;
  return (
    <span class="prose">
      {typeset(text, nameOf).map((part) =>
        typeof part === "string" ? part : "code" in part ? <code>{part.code}</code> : <a href={part.href}>{part.text}</a>,
      )}
    </span>
  );
}

export const Alert = ({ error, diagnostic }: { error?: Error | string | false; diagnostic?: Diagnostic }) =>
  error ? (
    <p class="alert bad" role="alert">
      <Prose text={typeof error === "string" ? error : error.message} /> <Suggestion of={diagnosticOf(error) ?? diagnostic} />
    </p>
  ) : null;

export const Banner = ({
  tone,
  children,
  actions,
}: {
  tone: "good" | "busy" | "warn";
  children: ComponentChildren;
  actions?: ComponentChildren;
}) => (
  <div class={`alert banner ${tone}`}>
    <p>{children}</p>
    {actions && <div class="actions">{actions}</div>}
  </div>
);

export const Warnings = ({ of, diagnostics }: { of?: (string | false | undefined)[] | null; diagnostics?: Diagnostic[] | null }) => (
  <>
    {of?.filter(Boolean).map((text) => (
      <p class="alert warn" key={text}>
        <Prose text={text} /> <Suggestion of={diagnostics?.[of.indexOf(text)]} />
      </p>
    ))}
  </>
);

/** A second line in small print. */
export const Note = ({ text }: { text?: string | false }) =>
  text ? (
    <small class="note">
      <Prose text={text} />
    </small>
  ) : null;

export const Empty = ({ children }: { children: ComponentChildren }) => <p class="empty">{children}</p>;

export const Loading = ({ children = "Loading…" }: { children?: ComponentChildren }) => <p class="empty loading">{children}</p>;

/** What a view shows until its first data has come. */
export const Pending = ({ error }: { error?: Error }) => (error ? <Alert error={error} /> : <Loading />);
