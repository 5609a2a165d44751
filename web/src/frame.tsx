// The menu, and the view that the URL names.
import type { ComponentChildren } from "preact";
import { useContext, useEffect, useRef, useState } from "preact/hooks";
import { api, ok } from "./api";
import { Caller, includes, type Role } from "./hooks";
import { Action } from "./ui/button";
import { Heading } from "./ui/layout";
import { Notices } from "./ui/notices";
import { Empty } from "./ui/prose";
import { AuditView } from "./views/audit";
import { BackupsView } from "./views/backups";
import { ContainerView } from "./views/container";
import { ContainersView } from "./views/containers";
import { EventsView } from "./views/events";
import { HAView } from "./views/ha";
import { JobsView } from "./views/jobs";
import { MaintenanceView } from "./views/maintenance";
import { MastersView } from "./views/masters";
import { MigrationView } from "./views/migration";
import { MigrationsView } from "./views/migrations";
import { NetworkView } from "./views/network";
import { NetworksView } from "./views/networks";
import { NodeView } from "./views/node";
import { NodesView } from "./views/nodes";
import { OverviewView } from "./views/overview";
import { RebalanceView } from "./views/rebalance";
import { ReplicasView } from "./views/replicas";
import { RollingView } from "./views/rolling";
import { SecurityGroupsView, SecurityGroupView } from "./views/securitygroups";
import { TemplatesView } from "./views/templates";
import { UsersView } from "./views/users";
import { VolumesView } from "./views/volumes";

/** Without a group it is not in the menu. */
type Section = { path: string; title: string; group?: string; needs?: Role; view: (id: string, tab: string) => ComponentChildren };

const sections: Section[] = [
  { group: "Compute", path: "", title: "Cluster", view: () => <OverviewView /> },
  {
    group: "Compute",
    path: "containers",
    title: "Containers",
    view: (id, tab) => (id ? <ContainerView id={id} tab={tab} /> : <ContainersView />),
  },
  { group: "Compute", path: "nodes", title: "Nodes", view: (id, tab) => (id ? <NodeView name={id} tab={tab} /> : <NodesView />) },
  { group: "Compute", path: "networks", title: "Networks", view: (id) => (id ? <NetworkView name={id} /> : <NetworksView />) },
  {
    group: "Compute",
    path: "security-groups",
    title: "Security groups",
    view: (id) => (id ? <SecurityGroupView name={id} /> : <SecurityGroupsView />),
  },
  { group: "Data", path: "templates", title: "Templates", view: () => <TemplatesView /> },
  { group: "Data", path: "volumes", title: "Volumes", view: () => <VolumesView /> },
  { group: "Data", path: "backups", title: "Backups", view: () => <BackupsView /> },
  { group: "Data", path: "replicas", title: "Replicas", view: () => <ReplicasView /> },
  { group: "Operations", path: "jobs", title: "Jobs", view: () => <JobsView /> },
  { group: "Operations", path: "migrations", title: "Migrations", view: (id) => (id ? <MigrationView id={id} /> : <MigrationsView />) },
  { group: "Operations", path: "rolling", title: "Rolling maintenance", view: (id) => <RollingView id={id} /> },
  { group: "Operations", path: "rebalance", title: "Rebalancing", view: (id) => <RebalanceView id={id} /> },
  { group: "Operations", path: "ha", title: "High availability", view: () => <HAView /> },
  { group: "Operations", path: "events", title: "Events", view: () => <EventsView /> },
  { group: "Administration", path: "masters", title: "Masters", view: () => <MastersView /> },
  { group: "Administration", path: "users", title: "Users", view: () => <UsersView /> },
  { group: "Administration", path: "audit", title: "Audit log", needs: "admin", view: () => <AuditView /> },
  { path: "maintenance", title: "Maintenance", view: (id) => <MaintenanceView id={id} /> },
];

const logOut = () => ok(api.DELETE("/v1/session")).then(() => location.reload());

export function Frame({ route: [path, id = "", tab = ""] }: { route: string[] }) {
  const caller = useContext(Caller);
  const allowed = sections.filter((s) => includes(caller.role, s.needs ?? "viewer"));
  const current = allowed.find((s) => s.path === path);
  const [menu, showMenu] = useState(false);
  const main = useRef<HTMLElement>(null);
  const place = `${path}/${id}`;
  const shown = useRef(place);
  useEffect(() => {
    if (shown.current === place) return;
    shown.current = place;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [place]);
  return (
    <div class="frame">
      <header class="top">
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <a class="brand" href="#/">
          <img src="icon.svg" alt="" />
          vzcluster
        </a>
        <button type="button" class="burger" aria-expanded={menu} aria-controls="menu" onClick={() => showMenu(!menu)}>
          Menu
        </button>
      </header>
      <nav id="menu" class={menu ? "open" : undefined} aria-label="Main">
        {[...new Set(allowed.flatMap((s) => s.group ?? []))].map((group) => (
          <div key={group}>
            <small>{group}</small>
            {allowed
              .filter((s) => s.group === group)
              .map((s) => (
                <a key={s.path} href={`#/${s.path}`} aria-current={s === current ? "page" : undefined} onClick={() => showMenu(false)}>
                  {s.title}
                </a>
              ))}
          </div>
        ))}
        <div class="caller">
          <small>
            {caller.user} ({caller.role})
          </small>
          <Action label="Log out" needs="viewer" run={logOut} />
        </div>
      </nav>
      <main key={place} ref={main} tabIndex={-1}>
        {current?.view(id, tab) ?? (
          <>
            <Heading title="Not found" />
            <Empty>There is no such page, or your role may not see it.</Empty>
          </>
        )}
      </main>
      <Notices />
    </div>
  );
}
