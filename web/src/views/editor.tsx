// Forms that change a container's parameters.
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import type { Container, Schema } from "../api";
import { parseList } from "../format";
import { type Change, change, lockOf } from "../orders";
import { Dialog } from "../ui/dialog";
import { Check, Field, Lines } from "../ui/fields";
import type { Values } from "../ui/form";

type Spec = Schema["SpecInput"];

export type Setting = {
  label: string;
  hint?: string;
  /** The field's name, if it is not the label. */
  name?: string;
  flag?: boolean;
  show: (c: Container) => string;
  read: (text: string) => Spec & Pick<Change, "rename">;
  field?: (props: { label: string; name: string; value: string; hint?: string }) => ComponentChildren;
};

export const flag = (label: string, get: (c: Container) => boolean | undefined, set: (on: boolean) => Spec): Setting => ({
  label,
  flag: true,
  show: (c) => (get(c) ? "on" : ""),
  read: (text) => set(!!text),
  field: ({ value, ...p }) => <Check {...p} checked={!!value} />,
});

export const list = (
  label: string,
  hint: string,
  get: (c: Container) => string[] | null | undefined,
  set: (items: string[]) => Spec,
): Setting => ({
  label,
  hint,
  show: (c) => get(c)?.join(", ") ?? "",
  read: (text) => set(parseList(text)),
});

export const lines: Setting["field"] = (p) => <Lines {...p} />;

/** Only what was edited is sent, so that another operator's change is not undone. */
function edits(settings: Setting[], c: Container, v: Values): Change {
  const typed = (s: Setting) => v(s.name ?? s.label).replaceAll("\r\n", "\n");
  const patches = settings.filter((s) => typed(s) !== s.show(c).trim()).map((s) => s.read(typed(s)));
  if (patches.length === 0) throw new Error("Nothing was changed.");
  const merged = <T extends object>(parts: (T | undefined)[]): T => Object.assign({}, ...parts);
  const { rename, ...spec } = merged(patches);
  const [resources, net, rules] = [
    merged(patches.map((p) => p.resources)),
    merged(patches.map((p) => p.net)),
    merged(patches.map((p) => p.rules)),
  ];
  return { rename, spec: { ...spec, resources, net, rules } };
}

type Props = { c: Container; title: string; label?: string; settings: Setting[]; children?: ComponentChildren };

export function EditDialog({ c, title, label = "Edit", settings, children }: Props) {
  const [base, setBase] = useState(c);
  const locked = lockOf(c) ?? (c.suspended && "A suspended container takes no change. Resume it first.");
  return (
    <Dialog
      label={label}
      title={title}
      submit="Save"
      locked={locked}
      opened={() => setBase(c)}
      run={async (v) => change(c, edits(settings, base, v))}
    >
      {children}
      {settings.map(({ field = (p) => <Field {...p} />, ...s }) =>
        field({ label: s.label, name: s.name ?? s.label, hint: s.hint, value: s.show(base) }),
      )}
    </Dialog>
  );
}

/** The settings' values, for Facts. */
export const factsOf = (c: Container, settings: Setting[]) =>
  Object.fromEntries(settings.map((s) => [s.label, s.flag ? (s.show(c) ? "yes" : "no") : s.show(c) || "–"]));
