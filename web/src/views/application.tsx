// What an application container has beside others, and the rebuild of any container.
import { api, type Container, ok, onContainer, type Schema } from "../api";
import { parseSize, title } from "../format";
import { finished, lockOf } from "../orders";
import { Dialog } from "../ui/dialog";
import { Check, Field, Lines } from "../ui/fields";
import { useValues, type Values } from "../ui/form";
import { Card, Facts } from "../ui/layout";
import { later } from "../ui/notices";
import { TemplateSelect } from "./choices";
import { EditDialog, factsOf, lines, type Setting } from "./editor";

const splitLines = (text: string) => text.split(/\r?\n/).filter((line) => line.trim());

function words(label: string, key: "entrypoint" | "command"): Setting {
  return {
    label,
    hint: "One word in each line. Empty: that of the image",
    show: (c) => c.spec[key]?.join("\n") ?? "",
    read: (text) => ({ [key]: splitLines(text) }),
    field: lines,
  };
}

function word(label: string, key: "user" | "workdir" | "stop_signal"): Setting {
  return { label, hint: "Empty: that of the image", show: (c) => c.spec[key] ?? "", read: (text) => ({ [key]: text }) };
}

const variablesHint = "NAME=VALUE in each line. Viewers see only the names";

const variables: Setting = {
  label: "Variables",
  hint: variablesHint,
  show: (c) => c.spec.env?.join("\n") ?? "",
  read: (text) => ({ env: splitLines(text) }),
  field: lines,
};

const overrides = [
  words("Entrypoint", "entrypoint"),
  words("Command", "command"),
  word("User", "user"),
  word("Working directory", "workdir"),
  word("Stop signal", "stop_signal"),
];

export function ApplicationCard({ c }: { c: Container }) {
  const names = c.spec.env?.map((v) => v.split("=")[0]).join(", ");
  const lossy = c.spec.env?.some((v) => v.includes("\n")); // a line break would end the variable
  const edit = (
    <EditDialog c={c} title={`Application of ${title(c)}`} settings={lossy ? overrides : [variables, ...overrides]}>
      <p>Changes apply from the next start.{lossy && " A variable has several lines, so use the command line for those."}</p>
    </EditDialog>
  );
  return (
    <Card title="Application" actions={edit}>
      <Facts of={{ Variables: names || "–", ...factsOf(c, overrides) }} />
    </Card>
  );
}

/** The part of the form for a new container. */
export function ApplicationFields() {
  const v = useValues();
  return (
    <>
      <Check label="Application: run the program of the template's OCI image" name="application" />
      {v("application") && (
        <>
          <Lines label="Variables" name={variables.label} hint={variablesHint} />
          <Field label="Data directory" name="data" hint="It gets a volume, which a rebuild keeps" />
          <Field label="Data size" name="size" value="2G" />
          {overrides.map(({ field = (p) => <Field {...p} />, label, hint }) => field({ label, name: label, hint, value: "" }))}
        </>
      )}
    </>
  );
}

export function applicationOf(v: Values): Schema["SpecInput"] {
  if (!v("application")) return {};
  const volumes = v("data") ? [{ name: "data", mp: v("data"), size: parseSize(v("size")) ?? 0, storage: v("storage") }] : [];
  return Object.assign({ application: true, volumes }, ...[variables, ...overrides].map((s) => s.read(v(s.label))));
}

export function RootCard({ c }: { c: Container }) {
  const undo = c.snapshots?.find((s) => s.root_only);
  const rebuild = async (v: Values) => {
    const body = { template: v("template"), force: !!v("force") };
    const ordered = await ok(api.POST("/v1/containers/{container}/rebuild", { ...onContainer(c.ctid), body }));
    later(finished(ordered, `${title(c)} was rebuilt from ${body.template}.`));
  };
  const restore = async () => {
    const params = { path: { container: c.ctid, snapshot: undo?.name ?? "" } };
    const ordered = await ok(api.POST("/v1/containers/{container}/snapshots/{snapshot}/restore", { params, body: {} }));
    later(finished(ordered, `${title(c)} has its former root again.`));
  };
  const actions = (
    <>
      <Dialog label="Rebuild" title={`Rebuild ${title(c)}`} kind="danger" locked={lockOf(c)} run={rebuild}>
        <p>It gets a new root, and restarts if it runs. Its volumes and addresses stay, and the former root is kept as a snapshot.</p>
        <TemplateSelect />
        {c.spec.application && <Check label="Even if its image keeps data outside of its volumes" name="force" />}
      </Dialog>
      {undo && (
        <Dialog label="Undo" title={`Undo the rebuild of ${title(c)}`} kind="danger" locked={lockOf(c)} run={restore}>
          <p>Its present root is lost. Its volumes stay as they are.</p>
        </Dialog>
      )}
    </>
  );
  return (
    <Card title="Root" actions={actions}>
      <Facts of={{ Template: c.spec.template, "Before the rebuild": undo?.origin?.template }} />
    </Card>
  );
}
