import { useState } from "preact/hooks";
import { api, ok, type Schema } from "../api";
import { go, useMay, usePoll } from "../hooks";
import { containerColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Field, Lines } from "../ui/fields";
import type { Values } from "../ui/form";
import { Card, Facts, Heading } from "../ui/layout";
import { notify } from "../ui/notices";
import { Alert, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";

type Group = Schema["SecurityGroupResponse"];

const onGroup = (group: string) => ({ params: { path: { group } } });

const rulesIn = (v: Values) =>
  v("rules")
    .split("\n")
    .map((rule) => rule.trim())
    .filter(Boolean);

export const droppedText = (d?: Schema["FirewallDrops"]) =>
  d && [`${d.in} in, ${d.out} out`, d.last_in, d.last_out].filter(Boolean).join("; last: ");

const GroupFields = ({ g }: { g?: Group }) => (
  <>
    <Field label="Description" name="description" value={g?.description} wide />
    <Lines
      label="Rules"
      name="rules"
      value={g?.rules?.join("\n")}
      hint="One in a line: in tcp 80,443 or in tcp 5432 from GROUP or out udp 53 to 10.0.0.0/24. Without an out rule, all may leave"
    />
  </>
);

function RemoveDialog({ g }: { g: Group }) {
  return (
    <Dialog
      label="Remove"
      title={`Remove the security group ${g.name}`}
      kind="danger"
      locked={g.containers > 0 ? "Containers have it." : !!g.named_by?.length && `Rules of ${g.named_by.join(", ")} name it.`}
      run={() => ok(api.DELETE("/v1/security-groups/{group}", onGroup(g.name)))}
    >
      <p>No container has it.</p>
    </Dialog>
  );
}

export function SecurityGroupsView() {
  const { data, error } = usePoll(() => ok(api.GET("/v1/security-groups")), "", 5000);
  const create = async (v: Values) => {
    const g = await ok(api.POST("/v1/security-groups", { body: { name: v("name"), description: v("description"), rules: rulesIn(v) } }));
    go(`security-groups/${g.name}`);
  };
  return (
    <>
      <Heading title="Security groups">
        <Dialog label="New group" title="New security group" kind="primary" submit="Create" run={create}>
          <Field label="Name" name="name" required />
          <GroupFields />
        </Dialog>
      </Heading>
      <Card title="All security groups">
        <Table<Group>
          rows={data?.security_groups}
          error={error}
          id={(g) => g.name}
          filter="Filter groups"
          empty="There is no security group. A container without one has no firewall."
          actions={useMay("operator") && ((g) => <RemoveDialog g={g} />)}
          columns={{
            Name: { by: (g) => g.name, cell: (g) => <a href={`#/security-groups/${g.name}`}>{g.name}</a> },
            Rules: (g) => g.rules?.length ?? 0,
            Containers: (g) => g.containers,
            Description: (g) => g.description,
          }}
        />
      </Card>
    </>
  );
}

/** It sends only what was edited, so that it undoes nobody else's change. */
function ChangeDialog({ g: latest }: { g: Group }) {
  const [g, setBase] = useState(latest);
  const run = async (v: Values) => {
    const [had, rules] = [g.rules ?? [], rulesIn(v)];
    const body = {
      add: rules.filter((rule) => !had.includes(rule)),
      remove: had.filter((rule) => !rules.includes(rule)),
      ...(v("description") !== (g.description ?? "") && { description: v("description") }),
    };
    const { warning } = await ok(api.PATCH("/v1/security-groups/{group}", { ...onGroup(g.name), body }));
    if (warning) notify(`The change is stored, but ${warning}`, "bad");
  };
  return (
    <Dialog label="Change" title={`Change the security group ${g.name}`} submit="Save" opened={() => setBase(latest)} run={run}>
      <GroupFields g={g} />
    </Dialog>
  );
}

export function SecurityGroupView({ name }: { name: string }) {
  const { data: g, error } = usePoll(() => ok(api.GET("/v1/security-groups/{group}", onGroup(name))), name, 5000);
  if (!g) return <Pending error={error} />;
  return (
    <>
      <Heading title={`Security group ${g.name}`}>
        <ChangeDialog g={g} />
      </Heading>
      <Alert error={error} />
      <Warnings of={g.members?.flatMap((m) => (m.problem ? [`${m.name || m.ctid}: ${m.problem}`] : [])) ?? []} />
      <div class="columns">
        <Card title="Members">
          <Table<Schema["GroupMember"]>
            rows={g.members ?? []}
            id={(m) => m.ctid}
            filter="Filter members"
            empty="No container has this group. Give it to one in its network settings."
            columns={{
              Container: containerColumn((m) => m),
              Addresses: (m) => m.addresses?.join(", "),
              "Dropped packets": (m) => droppedText(m.dropped),
            }}
          />
        </Card>
        <Card title="Details">
          <Facts of={{ Description: g.description, Rules: g.rules?.join("\n") || "none", "Named by": g.named_by?.join(", ") }} />
        </Card>
      </div>
    </>
  );
}
