import { useNames } from "../names";

export const NodeLink = ({ name }: { name: string }) => <a href={`#/nodes/${name}`}>{name}</a>;

export const NetworkLink = ({ name }: { name?: string }) => <a href={`#/networks/${name || "default"}`}>{name || "default"}</a>;

export function ContainerLink({ of }: { of: { ctid: string; name?: string } }) {
  const nameOf = useNames();
  return <a href={`#/containers/${of.ctid}`}>{of.name || nameOf(of.ctid) || `container ${of.ctid}`}</a>;
}

export const TimelineLink = ({ id }: { id?: string }) => (id ? <a href={`#/migrations/${id}`}>Timeline</a> : null);

export const Path = ({ from, to }: { from: string; to?: string }) => (
  <span>
    <NodeLink name={from} />
    {to && ["\u00a0→\u00a0", <NodeLink key="to" name={to} />]}
  </span>
);

/** The object of an event or a job, which is KIND/ID. */
export function ObjectLink({ object }: { object: string }) {
  const [kind = "", id = ""] = object.split("/");
  const link = (path: string, text = `${kind} ${id}`) => <a href={`#/${path}`}>{text}</a>;
  switch (kind) {
    case "container":
    case "task":
    case "backup":
      return /^\d/.test(id) ? <ContainerLink of={{ ctid: id.replace(/\..*/, "") }} /> : <span>{`${kind} ${id}`}</span>;
    case "node":
      return id.includes(",") ? <span>{id}</span> : <NodeLink name={id} />;
    case "migration":
    case "maintenance":
    case "rolling":
      return link(`${kind === "migration" ? "migrations" : kind}/${id}`);
    case "plan":
      return link(`rebalance/${id}`);
  }
  return <span>{`${kind} ${id}`}</span>;
}
