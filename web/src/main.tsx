import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { APIError, api, ok, type Schema, session } from "./api";
import { Alert, Empty, Pending } from "./components";
import { Role, useAction, useRoute } from "./hooks";
import { ContainerView } from "./views/container";
import { ContainersView } from "./views/containers";
import { MigrationView } from "./views/migration";
import { MigrationsView } from "./views/migrations";
import { NodeView } from "./views/node";
import { OverviewView } from "./views/overview";
import { RebalanceView } from "./views/rebalance";
import "./style.css";

type Caller = Schema["GetCallerResponse"];

const sections = { "": "Cluster", containers: "Containers", migrations: "Migrations", rebalance: "Rebalancing" };

function View({ route: [section, id, tab] }: { route: string[] }) {
  switch (section) {
    case "":
      return <OverviewView />;
    case "nodes":
      return id ? <NodeView name={id} /> : <OverviewView />;
    case "containers":
      return id ? <ContainerView id={id} tab={tab ?? ""} /> : <ContainersView />;
    case "migrations":
      return id ? <MigrationView id={id} /> : <MigrationsView />;
    case "rebalance":
      return <RebalanceView />;
  }
  return <Empty>There is no such page.</Empty>;
}

function Shell({ caller, route }: { caller: Caller; route: string[] }) {
  const logout = useAction();
  const current = route[0] === "nodes" ? "" : route[0];
  return (
    <Role.Provider value={caller.role}>
      <nav class="top">
        <a class="brand" href="#/">
          <img src="icon.svg" alt="" />
          vzcluster
        </a>
        {Object.entries(sections).map(([path, title]) => (
          <a key={path} href={`#/${path}`} aria-current={path === current ? "page" : undefined}>
            {title}
          </a>
        ))}
        <span class="caller">
          {caller.user} ({caller.role})
        </span>
        <button type="button" onClick={() => logout.run(() => ok(api.DELETE("/v1/session")).then(() => location.reload()))}>
          Log out
        </button>
      </nav>
      <main key={route.slice(0, 2).join("/")}>
        <Alert error={logout.error} />
        <View route={route} />
      </main>
    </Role.Provider>
  );
}

const LoggedOut = ({ error }: { error?: Error }) => (
  <main class="login card">
    <h1>Log in to vzcluster</h1>
    <Alert error={error} />
    <p>Run this command and open the link that it prints:</p>
    <pre>vzctl-cluster ui</pre>
  </main>
);

async function identify(code?: string): Promise<{ caller?: Caller; error?: Error }> {
  try {
    if (code) await ok(api.POST("/v1/session", { headers: { Authorization: `Bearer ${code}` }, body: {} }));
    return { caller: await ok(api.GET("/v1/session")) };
  } catch (e) {
    return !code && e instanceof APIError && e.status === 401 ? {} : { error: e as Error };
  }
}

function App() {
  const route = useRoute();
  const [state, setState] = useState<{ caller?: Caller; error?: Error }>();
  const code = route[0] === "login" ? route[1] : undefined;
  useEffect(() => {
    if (!code && state) return;
    identify(code).then((next) => {
      setState(next);
      if (code) location.replace("#/"); // the history does not keep the link
    });
  }, [code]);
  useEffect(() => session.addEventListener("expired", () => setState((was) => (was?.caller ? {} : was))), []);
  if (!state || code) return <Pending />;
  return state.caller ? <Shell caller={state.caller} route={route} /> : <LoggedOut error={state.error} />;
}

render(<App />, document.body);
