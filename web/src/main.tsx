import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { APIError, api, ok, type Schema, session } from "./api";
import { Frame } from "./frame";
import { Caller, toError, useRoute } from "./hooks";
import { Command } from "./ui/layout";
import { Alert, Pending } from "./ui/prose";
import "./style.css";

type Identity = { caller?: Schema["GetCallerResponse"]; error?: Error };

const LoggedOut = ({ error }: { error?: Error }) => (
  <main class="login card">
    <h1>Log in to vzcluster</h1>
    <Alert error={error} />
    <p>Run this command and open the link that it prints:</p>
    <Command>vzctl-cluster ui</Command>
  </main>
);

async function identify(code?: string): Promise<Identity> {
  try {
    if (code) await ok(api.POST("/v1/session", { headers: { Authorization: `Bearer ${code}` }, body: {} }));
    return { caller: await ok(api.GET("/v1/session")) };
  } catch (e) {
    return !code && e instanceof APIError && e.status === 401 ? {} : { error: toError(e) };
  }
}

function App() {
  const route = useRoute();
  const [state, setState] = useState<Identity>();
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
  if (!state.caller) return <LoggedOut error={state.error} />;
  return (
    <Caller.Provider value={state.caller}>
      <Frame route={route} />
    </Caller.Provider>
  );
}

render(<App />, document.body);
