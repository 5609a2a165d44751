import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Alert } from "./components";
import { useAction, useOperator } from "./hooks";

/** The text of a form's field. A checkbox has "on" or "". */
export type Values = (name: string) => string;

export function valuesOf(form: HTMLFormElement): Values {
  const data = new FormData(form);
  return (name) => String(data.get(name) ?? "").trim();
}

type Kind = "primary" | "danger";

/** A button that changes something. Viewers do not see it. */
export function Action({ label, kind, disabled, run }: { label: string; kind?: Kind; disabled?: boolean; run: () => Promise<unknown> }) {
  const action = useAction();
  if (!useOperator()) return null;
  return (
    <>
      <button type="button" class={kind} disabled={disabled || action.busy} aria-busy={action.busy} onClick={() => action.run(run)}>
        {label}
      </button>
      {action.error && (
        <Modal title={`${label} failed`} close={action.dismiss}>
          <Alert error={action.error} />
          <div class="actions">
            <button type="button" onClick={action.dismiss}>
              Close
            </button>
          </div>
        </Modal>
      )}
    </>
  );
}

function Modal({ title, close, children }: { title: string; close: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={close}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

type FormProps = { submit: string; kind?: Kind; run: (values: Values) => Promise<unknown>; children?: ComponentChildren };

export function Form({ submit, kind, run, cancel, children }: FormProps & { cancel?: () => void }) {
  const action = useAction();
  return (
    <form
      onSubmit={(e) => {
        e.preventDefault();
        const values = valuesOf(e.currentTarget);
        action.run(async () => run(values));
      }}
    >
      <div class="fields">{children}</div>
      <Alert error={action.error} />
      <div class="actions">
        {cancel && (
          <button type="button" onClick={cancel}>
            Close
          </button>
        )}
        <button type="submit" class={kind ?? "primary"} disabled={action.busy} aria-busy={action.busy}>
          {submit}
        </button>
      </div>
    </form>
  );
}

/** A button that opens a form in a dialog, which closes when the form has succeeded. */
export function Dialog({ label, title, disabled, ...form }: FormProps & { label: string; title: string; disabled?: boolean }) {
  const [open, setOpen] = useState(false);
  const close = () => setOpen(false);
  if (!useOperator()) return null;
  return (
    <>
      <button type="button" class={form.kind} disabled={disabled} onClick={() => setOpen(true)}>
        {label}
      </button>
      {open && (
        <Modal title={title} close={close}>
          <Form {...form} cancel={close} run={(values) => form.run(values).then(close)} />
        </Modal>
      )}
    </>
  );
}

type FieldProps = { label: string; name: string; value?: string; hint?: string; required?: boolean };

export const Field = ({ label, name, value, hint, required }: FieldProps) => (
  <label>
    {label}
    <input name={name} defaultValue={value} placeholder={hint} required={required} autocomplete="off" spellcheck={false} />
  </label>
);

/** options maps each value to its text. */
export function Select({ label, name, value, options }: FieldProps & { options: Record<string, string> }) {
  const [chosen, choose] = useState(value);
  return (
    <label>
      {label}
      <select name={name} value={chosen ?? Object.keys(options)[0]} onChange={(e) => choose(e.currentTarget.value)}>
        {Object.entries(options).map(([key, text]) => (
          <option key={key} value={key}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

export const Check = ({ label, name, checked }: { label: string; name: string; checked?: boolean }) => (
  <label class="check">
    <input type="checkbox" name={name} defaultChecked={checked} />
    {label}
  </label>
);

export const Search = ({ label, value, set }: { label: string; value: string; set: (text: string) => void }) => (
  <input type="search" aria-label={label} placeholder={label} maxLength={100} value={value} onInput={(e) => set(e.currentTarget.value)} />
);
