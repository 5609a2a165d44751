import { api, type Migration, ok } from "../api";
import { useListing } from "../lists";
import { bytesColumn, containerColumn, durationColumn, moveColumn, timeColumn } from "../ui/columns";
import { Badge, Card, Heading } from "../ui/layout";
import { TimelineLink } from "../ui/links";
import { Note } from "../ui/prose";
import { Table } from "../ui/table";

export function outcome(m: Migration) {
  if (m.rehearse && m.phase === "failed")
    return m.would_commit && m.from.step === "thawed" && !m.stats.lost ? "rehearsed" : "rehearsal-failed";
  if (m.health?.state === "unhealthy" && !m.stats.not_started) return "unhealthy";
  return m.phase === "done" && m.stats.lost ? (m.stats.not_started ? "failed" : "lost") : m.phase;
}
export const moved = ({ stats: s }: Migration) => s.rootfs_bytes + s.image_bytes + (s.memory_bytes ?? 0) + (s.memory_late ?? 0);

export const MigrationsView = () => (
  <>
    <Heading title="Migrations" />
    <MigrationList />
  </>
);

/** A container that does not run has no downtime. */
export const downtimeOf = (m: Migration) => (m.mode !== "cold" && m.stats.frozen) || undefined;

/** The migrations of one container or of all, the newest first. */
export function MigrationList({ container }: { container?: string }) {
  const listing = useListing(async (paging) => {
    const page = await ok(api.GET("/v1/migrations", { params: { query: { name: container, all: true, newest_first: true, ...paging } } }));
    return { rows: page.migrations, next: page.next_page_token };
  });
  return (
    <Card title="History">
      <Table<Migration>
        {...listing}
        id={(m) => m.id}
        filter="Filter migrations"
        empty="Nothing has been migrated yet."
        actions={(m) => <TimelineLink id={m.id} />}
        columns={{
          Ordered: timeColumn((m) => m.created),
          Container: containerColumn((m) => m, true),
          Move: moveColumn((m) => ({ from: m.source, to: m.target })),
          Phase: {
            by: outcome,
            cell: (m) => (
              <>
                <Badge state={outcome(m)} /> {m.stats.way}
                <Note text={m.reason} />
              </>
            ),
          },
          Data: bytesColumn(moved),
          Downtime: durationColumn(downtimeOf),
        }}
      />
    </Card>
  );
}
