import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { api, type Container, ok } from "../api";
import { Alert, Badge, Card, ContainerLink, Heading, Meter, NodeLink, Pager, Pending, Table } from "../components";
import { bytes, cpus } from "../format";
import { Search } from "../forms";
import { usePoll, useSettled } from "../hooks";
import { CreateDialog } from "./create";

export function stateOf(c: Container): string {
  if (c.status === "unknown") return c.status;
  if (c.migration) return c.frozen ? "frozen" : "migrating";
  if (c.task?.open) return c.task.kind;
  return c.suspended && c.status === "stopped" ? "suspended" : c.status;
}

export const ContainersView = () => (
  <>
    <Heading title="Containers">
      <CreateDialog />
    </Heading>
    <ContainerList />
  </>
);

export function ContainerList({ node, actions }: { node?: string; actions?: ComponentChildren }) {
  const [text, setText] = useState("");
  const search = useSettled(text);
  const [paging, setPaging] = useState({ search, pages: [""] });
  const pages = paging.search === search ? paging.pages : [""];
  const query = { node, search, page_size: 50, page_token: pages.at(-1) };
  const { data, error } = usePoll(() => ok(api.GET("/v1/containers", { params: { query } })), JSON.stringify(query));
  return (
    <Card
      title={node ? "Containers" : "All containers"}
      actions={
        <>
          <Search label="Search containers" value={text} set={setText} />
          {actions}
        </>
      }
    >
      {data ? <Alert error={error} /> : <Pending error={error} />}
      {data && (
        <Table<Container>
          rows={data.containers}
          id={(c) => c.ctid}
          empty={search ? "No container matches." : "There are no containers."}
          columns={{
            Name: (c) => <ContainerLink of={c} />,
            CTID: (c) => c.ctid,
            State: (c) => (
              <>
                <Badge state={stateOf(c)} /> {c.status === "failed" && <small>{c.reason}</small>}
              </>
            ),
            ...(node ? {} : { Node: (c) => <NodeLink name={c.node} />, Template: (c) => c.spec.template }),
            Addresses: (c) => c.spec.net.addresses?.join(", "),
            CPUs: (c) => `${c.load ? `${cpus(c.load.cpu_milli)} of ` : ""}${cpus(c.spec.resources.cpu_milli)}`,
            Memory: (c) => (
              <Meter
                label=""
                value={c.usage?.memory_bytes ?? 0}
                of={c.spec.resources.memory_bytes}
                text={c.usage ? bytes(c.usage.memory_bytes) : "–"}
              />
            ),
          }}
        />
      )}
      {data && <Pager pages={pages} next={data.next_page_token} set={(pages) => setPaging({ search, pages })} />}
    </Card>
  );
}
