import { useState } from "preact/hooks";
import { api, type Migration, ok } from "../api";
import { Alert, Badge, Card, ContainerLink, Heading, Pager, Path, Pending, Table, TimelineLink } from "../components";
import { bytes, duration, time } from "../format";
import { usePoll } from "../hooks";

export function outcome(m: Migration) {
  if (m.rehearse && m.phase === "failed")
    return m.would_commit && m.from.step === "thawed" && !m.stats.lost ? "rehearsed" : "rehearsal-failed";
  return m.phase === "done" && m.stats.lost ? (m.stats.not_started ? "failed" : "lost") : m.phase;
}
export const moved = ({ stats: s }: Migration) => s.rootfs_bytes + s.image_bytes + (s.memory_bytes ?? 0) + (s.memory_late ?? 0);

export const MigrationsView = () => (
  <>
    <Heading title="Migrations" />
    <MigrationList />
  </>
);

/** The newest migrations, of one container or of all. */
export function MigrationList({ container }: { container?: string }) {
  const [pages, setPages] = useState([""]);
  const page_token = pages.at(-1);
  const query = { name: container, all: true, newest_first: true, page_size: 30, page_token };
  const { data, error } = usePoll(() => ok(api.GET("/v1/migrations", { params: { query } })), page_token);
  if (!data) return <Pending error={error} />;
  return (
    <Card title="History">
      <Alert error={error} />
      <Table
        rows={data.migrations}
        id={(m) => m.id}
        empty="Nothing has been migrated yet."
        columns={{
          Ordered: (m) => time(m.created),
          Container: (m) => <ContainerLink of={m} />,
          Move: (m) => <Path from={m.source} to={m.target} />,
          Phase: (m) => (
            <>
              <Badge state={outcome(m)} /> {m.stats.way}
              {m.reason && <small>{m.reason}</small>}
            </>
          ),
          Data: (m) => bytes(moved(m)),
          Downtime: (m) => m.stats.frozen > 0 && duration(m.stats.frozen),
          "": (m) => <TimelineLink id={m.id} />,
        }}
      />
      <Pager pages={pages} next={data.next_page_token} set={setPages} />
    </Card>
  );
}
