import { api, ok, type Schema, upload } from "../api";
import { useMay, usePoll } from "../hooks";
import { bytesColumn, timeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field, FileField } from "../ui/fields";
import type { Run } from "../ui/form";
import { Card, Command, Heading } from "../ui/layout";
import { Table } from "../ui/table";

type Template = Schema["Template"];

const send: Run = async (v, progress) => {
  const file = v.file("file");
  if (!file) throw new Error("Choose a file.");
  const path = `/v1/templates/${encodeURIComponent(v("name"))}${v("image") ? "/image" : ""}`;
  const made = await upload<Template>("PUT", path, file, progress);
  return `The template ${made.name} is stored.`;
};

const remove = (t: Template) => (
  <Dialog
    label="Remove"
    title={`Remove the template ${t.name}`}
    kind="danger"
    run={() => ok(api.DELETE("/v1/templates/{template}", { params: { path: { template: t.name } } }))}
  >
    <p>Containers that were made from it keep their files.</p>
  </Dialog>
);

export function TemplatesView() {
  const { data, error } = usePoll(() => ok(api.GET("/v1/templates")), "", 5000);
  const operator = useMay();
  return (
    <>
      <Heading title="Templates">
        <Dialog label="Upload" title="Upload a template" kind="primary" run={send}>
          <Field label="Name" name="name" required />
          <FileField label="File" name="file" hint="A tar of a root file system, compressed or not" required />
          <Check label="It is an OCI image, as docker save writes it" name="image" />
        </Dialog>
      </Heading>
      <Card title="Root file systems">
        <Table<Template>
          rows={data?.templates}
          error={error}
          id={(t) => t.name}
          filter="Filter templates"
          empty="There is no template yet."
          actions={operator && remove}
          columns={{
            Name: (t) => t.name,
            Size: bytesColumn((t) => t.size),
            Stored: timeColumn((t) => t.created),
            Runs: (t) => [...(t.image?.entrypoint ?? []), ...(t.image?.command ?? [])].join(" "),
            Digest: (t) => t.digest.replace(/^\w+:/, "").slice(0, 12),
          }}
        />
      </Card>
      {operator && (
        <Card title="From an image server">
          <p>The command line fetches one, and uploads it:</p>
          <Command>vzctl-cluster template pull images:debian/13</Command>
          <Command>vzctl-cluster template pull docker:postgres:17</Command>
        </Card>
      )}
    </>
  );
}
