import { api, type Container, ok, onContainer, type Schema } from "../api";
import { title } from "../format";
import { lockOf } from "../orders";
import { Dialog } from "../ui/dialog";
import { Lines, Password } from "../ui/fields";
import type { Values } from "../ui/form";

export const LoginFields = () => (
  <>
    <Password label="Root password" name="password" hint="The cluster keeps no copy" />
    <Lines label="SSH public keys" name="keys" hint="For root, one on each line, as in authorized_keys" />
  </>
);

/** Refuses a private key before it leaves the browser. */
export function loginsOf(v: Values): Schema["LoginsInput"] | undefined {
  const [password, keys] = [v.exact("password"), v("keys")];
  if (/PRIVATE KEY|^PuTTY-User-Key/.test(keys)) throw new Error("That is a private key. Give the public one, from the .pub file.");
  const bad = keys.split("\n").findIndex((line) => !/^\s*(#|$)|(^|\s)(ssh|ecdsa|sk)-\S+\s+AAAA/.test(line));
  if (bad >= 0) throw new Error(`Line ${bad + 1} of the keys is not a public key as in authorized_keys.`);
  return password || keys ? { passwords: password ? [{ user: "root", password }] : [], ssh_keys: keys ? [keys] : [] } : undefined;
}

export const setLogins = (ctid: string, body: Schema["LoginsInput"]) =>
  ok(api.POST("/v1/containers/{container}/logins", { ...onContainer(ctid), body }));

export function LoginsDialog({ c }: { c: Container }) {
  const run = async (v: Values) => {
    const logins = loginsOf(v);
    if (!logins) throw new Error("Give a password or a key.");
    await setLogins(c.ctid, logins);
    return `The login of ${title(c)} is set.`;
  };
  return (
    <Dialog label="Set login" title={`Password and keys of ${title(c)}`} locked={lockOf(c)} run={run}>
      <LoginFields />
      <p>Keys that root has stay. {c.state !== "running" && "The container is started for a moment."}</p>
    </Dialog>
  );
}
