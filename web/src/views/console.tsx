import { api, type Container, ok } from "../api";
import { usePoll } from "../hooks";
import { Card } from "../ui/layout";
import { Alert, Empty, Pending } from "../ui/prose";

// biome-ignore lint/suspicious/noControlCharactersInRegex: these are a terminal's colour and cursor codes
const escapes = /\x1b\[[0-9;?]*[ -/]*[@-~]|\r/g;

export function ConsoleLog({ c }: { c: Container }) {
  const params = { path: { container: c.ctid }, query: { max_bytes: 65536 } };
  const { data, error } = usePoll(() => ok(api.GET("/v1/containers/{container}/console", { params })), c.ctid);
  if (!data) return <Pending error={error} />;
  return (
    <Card title="Console log">
      <Alert error={error} />
      {data.data ? (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: the keyboard must be able to scroll it
        <div class="console" tabIndex={0}>
          <pre>{data.data.replace(escapes, "")}</pre>
        </div>
      ) : (
        <Empty>The container has written nothing to its console.</Empty>
      )}
    </Card>
  );
}
