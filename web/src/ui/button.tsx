import { useState } from "preact/hooks";
import { type Role, reload, useMay } from "../hooks";
import { complain, notify } from "./notices";

export type Control = {
  label: string;
  kind?: "primary" | "danger";
  /** Why it cannot be used now. */
  locked?: string | false;
  /** Sessions with a lesser role do not see it. */
  needs?: Role;
};

/** A locked button keeps the focus, and says why it is locked when it is pressed. */
export function Button({ label, kind, locked, busy, press }: Control & { busy?: boolean; press: () => void }) {
  const click = () => (locked ? notify(locked, "warn") : !busy && press());
  return (
    <button type="button" class={kind} title={locked || undefined} aria-disabled={!!locked || busy} aria-busy={busy} onClick={click}>
      {label}
    </button>
  );
}

/** A button that changes something at once. run returns what has been achieved, unless the view shows that. */
export function Action({ run, ...control }: Control & { run: () => Promise<unknown> }) {
  const [busy, setBusy] = useState(false);
  const press = async () => {
    setBusy(true);
    await run().then((outcome) => typeof outcome === "string" && notify(outcome), complain);
    setBusy(false);
    reload();
  };
  return useMay(control.needs) ? <Button {...control} busy={busy} press={press} /> : null;
}
