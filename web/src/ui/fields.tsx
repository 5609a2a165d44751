import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import type { Polled } from "../hooks";
import { Hold } from "./form";
import { Alert } from "./prose";

type Props = { label: string; name: string; value?: string; hint?: string; required?: boolean; wide?: boolean };
type Attributes = { id: string; name: string; required?: boolean; "aria-describedby"?: string };

function Labelled({ label, name, hint, required, wide, control }: Props & { control: (attributes: Attributes) => ComponentChildren }) {
  const id = useId();
  return (
    <div class={wide ? "field wide" : "field"}>
      <label for={id}>{label}</label>
      {control({ id, name, required, "aria-describedby": hint && `${id}-hint` })}
      {hint && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

export const Field = (p: Props) => (
  <Labelled {...p} control={(a) => <input {...a} defaultValue={p.value} autocomplete="off" autocapitalize="off" spellcheck={false} />} />
);

export const Password = (p: Props) => <Labelled {...p} control={(a) => <input {...a} type="password" autocomplete="new-password" />} />;

export const Lines = (p: Props) => (
  <Labelled wide {...p} control={(a) => <textarea {...a} rows={2} defaultValue={p.value} spellcheck={false} />} />
);

export const FileField = (p: Props) => <Labelled wide {...p} control={(a) => <input {...a} type="file" />} />;

/** Each value with its text. */
export type Options = Record<string, string>;

export const optionsOf = (names: string[]): Options => Object.fromEntries(names.map((name) => [name, name]));

export function Select({ options, ...p }: Props & { options: Options }) {
  const [chosen, choose] = useState<string>();
  // An object lists keys that are numbers first, but the empty choice is the default.
  const entries = Object.entries(options).sort(([a], [b]) => Number(b === "") - Number(a === ""));
  const value = [chosen, p.value].find((v) => v !== undefined && Object.hasOwn(options, v)) ?? entries[0]?.[0];
  return (
    <Labelled
      {...p}
      control={(a) => (
        <select {...a} value={value} onInput={(e) => choose(e.currentTarget.value)}>
          {entries.map(([key, text]) => (
            <option key={key} value={key}>
              {text}
            </option>
          ))}
        </select>
      )}
    />
  );
}

/** A select whose options come from the cluster. The form waits for them. `none` says why there are none. */
export function LoadedSelect({ from, none, ...p }: Props & { from: Polled<{ options: Options; value?: string }>; none?: string }) {
  const options = from.data?.options ?? {};
  const empty = Object.keys(options).length === 0;
  return (
    <>
      <Select {...p} value={p.value ?? from.data?.value} options={options} />
      {empty && <Hold />}
      <Alert error={from.error ?? (from.data && empty && none)} />
    </>
  );
}

export const Check = ({ label, name, value, checked, required }: Props & { checked?: boolean }) => (
  <label class="check">
    <input type="checkbox" name={name} value={value ?? "on"} defaultChecked={checked} required={required} />
    {label}
  </label>
);

/** For what cannot be undone: the form is not sent until the name is typed. */
export function TypeToConfirm({ name }: { name: string }) {
  const check = (input: HTMLInputElement) => input.setCustomValidity(input.value.trim() === name ? "" : `Type ${name} to confirm.`);
  return (
    <Labelled
      label={`Type ${name} to confirm`}
      name="confirm"
      required
      control={(a) => <input {...a} autocomplete="off" autocapitalize="off" onInput={(e) => check(e.currentTarget)} />}
    />
  );
}

/** Fields that few need. */
export const More = ({ children }: { children: ComponentChildren }) => (
  <details>
    <summary>More options</summary>
    <div class="fields">{children}</div>
  </details>
);

export const Search = ({ label, value, set }: { label: string; value: string; set: (text: string) => void }) => (
  <input type="search" aria-label={label} placeholder={label} maxLength={100} value={value} onInput={(e) => set(e.currentTarget.value)} />
);
