import { useState } from "preact/hooks";
import { diagnosticOf } from "../api";
import { Check } from "../ui/fields";
import type { Values } from "../ui/form";

/** Offers a checkbox for each access to the node that the last archive or backup has asked for. */
export function useGrants() {
  const [asked, setAsked] = useState<string[]>([]);
  async function granting<T>(v: Values, send: (grant: string[]) => Promise<T>) {
    const grant = asked.filter((name) => v(`grant ${name}`));
    try {
      return await send(grant);
    } catch (e) {
      const refusal = diagnosticOf(e);
      if (!(e instanceof Error) || refusal?.code !== "not-granted") throw e;
      setAsked([...grant, ...(refusal.value ?? "").split("\n")]);
      throw new Error(e.message.replace(/`grant`: \[.*$/s, "each access above, and send it again."));
    }
  }
  const grants = asked.map((name) => <Check key={name} label={`Grant ${name}`} name={`grant ${name}`} />);
  return { granting, grants, forget: () => setAsked([]) };
}
