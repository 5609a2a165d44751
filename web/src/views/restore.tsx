import type { ComponentChildren } from "preact";
import { api, type Container, ok, onContainer, orNull, type Schema } from "../api";
import { time, title } from "../format";
import { go, useLoad } from "../hooks";
import { finished, start } from "../orders";
import { Dialog } from "../ui/dialog";
import { Check, Field, LoadedSelect } from "../ui/fields";
import { useValues, type Values } from "../ui/form";
import { later } from "../ui/notices";
import { Warnings } from "../ui/prose";
import { addressHint, NodeSelect } from "./choices";
import { specOfCopy } from "./copies";
import { useGrants } from "./grants";

type Backup = Schema["StoredBackup"];

/** The container that the backup is of, if it exists. CTIDs are used again, so its time of creation must match too. */
async function originalOf(b: Backup, candidate = b.ctid): Promise<Container | null> {
  const c = await orNull(ok(api.GET("/v1/containers/{container}", onContainer(candidate))));
  const own =
    c && ((c.ctid === b.ctid && Date.parse(c.created) === Date.parse(b.created)) || (c.last_backup && b.id.startsWith(c.last_backup.id)));
  return own ? c : null;
}

async function restore(b: Backup, v: Values, grant: string[]) {
  const route = "/v1/backups/{repository}/{container}/restore";
  const path = { repository: b.repository, container: v("over") || b.ctid };
  const success = (c: Container) => `${title(c)} was restored from the backup of ${time(b.taken)}.`;
  if (v("over")) {
    const c = await ok(api.POST(route, { params: { path }, body: { id: b.id, replace: true } }));
    return later(finished(c, success(c)));
  }
  const original =
    v("name") || v("addresses")
      ? await ok(api.GET("/v1/backups/{repository}/{container}", { params: { path, query: { id: b.id } } }))
      : undefined;
  const spec = original?.spec && (await specOfCopy(original.spec, v("addresses")));
  const c = await ok(api.POST(route, { params: { path }, body: { id: b.id, as: v("name"), on: v("node"), spec, grant } }));
  go(`containers/${c.ctid}`);
  later(finished(c, success(c)).then((text) => (v("start") ? start(c).then(() => text) : text)));
}

function Fields({ b, ctid, grants }: { b: Backup; ctid?: string; grants: ComponentChildren }) {
  const v = useValues();
  const { data: original, error } = useLoad(() => originalOf(b, ctid));
  const options = { "": "As a new container", ...(original && { [original.ctid]: `Replace the files of ${title(original)}` }) };
  return (
    <>
      <LoadedSelect label="How" name="over" wide from={{ error, data: original === undefined ? undefined : { options } }} />
      <Warnings of={[!!b.excluded?.length && `The backup lacks ${b.excluded.join(", ")}.`]} />
      {v("over") && original ? (
        <Check
          key="sure"
          label={`Everything that ${title(original)} has written since is lost, and it is restarted if it runs`}
          name="sure"
          required
        />
      ) : (
        <>
          <Field
            label="Name"
            name="name"
            required={!!original}
            hint={original ? undefined : "Empty: the name and addresses of the original"}
          />
          <NodeSelect />
          <Field label="Addresses" name="addresses" hint={addressHint} wide />
          <Check label="Start it" name="start" />
          {grants}
        </>
      )}
    </>
  );
}

/** ctid names the container on whose page the backup is listed. */
export function RestoreDialog({ b, ctid }: { b: Backup; ctid?: string }) {
  const { granting, grants, forget } = useGrants();
  return (
    <Dialog
      label="Restore"
      title={`Restore the backup of ${title(b)} from ${time(b.taken)}`}
      opened={forget}
      run={(v) => granting(v, (grant) => restore(b, v, grant))}
    >
      <Fields b={b} ctid={ctid} grants={grants} />
    </Dialog>
  );
}
