import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { useMay } from "../hooks";
import { Button, type Control } from "./button";
import { Form, type FormProps } from "./form";

/** The browser keeps the focus inside. Afterwards it returns to the button, or to the view if that is gone. */
function Modal({ title, close, children }: { title: string; close: () => void; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => {
    const [element, opener] = [dialog.current, document.activeElement];
    element?.showModal();
    addEventListener("hashchange", close);
    return () => {
      removeEventListener("hashchange", close);
      element?.close();
      queueMicrotask(() =>
        (opener instanceof HTMLElement && opener.isConnected ? opener : document.querySelector("main"))?.focus({ preventScroll: true }),
      );
    };
  }, []);
  return (
    <dialog ref={dialog} aria-label={title} onClose={close}>
      <h2>{title}</h2>
      {children}
    </dialog>
  );
}

type Props = Control & Omit<FormProps, "submit"> & { title: string; submit?: string; opened?: () => void };

/** A button that opens a form in a dialog, which closes when the form has succeeded. Without fields it is a confirmation. */
export function Dialog({ label, title, locked, needs, opened, submit = label, ...form }: Props) {
  const [turn, setTurn] = useState<symbol>();
  const close = () => setTurn((now) => (now === turn ? undefined : now)); // slow work must not close a dialog that was opened later
  const open = () => {
    opened?.();
    setTurn(Symbol());
  };
  if (!useMay(needs)) return null;
  return (
    <>
      <Button label={label} kind={form.kind} locked={locked} press={open} />
      {turn && (
        <Modal title={title} close={close}>
          <Form {...form} submit={submit} close={close} />
        </Modal>
      )}
    </>
  );
}
