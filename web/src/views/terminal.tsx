import { useEffect, useRef, useState } from "preact/hooks";
import type { Container } from "../api";
import { Card } from "../ui/layout";
import { Alert } from "../ui/prose";

export function Terminal({ c }: { c: Container }) {
  const [attempt, setAttempt] = useState(0);
  return <Shell key={attempt} ctid={c.ctid} again={() => setAttempt(attempt + 1)} />;
}

function Shell({ ctid, again }: { ctid: string; again: () => void }) {
  const box = useRef<HTMLDivElement>(null);
  const [ended, setEnded] = useState<string>();
  useEffect(() => {
    const closed = new AbortController();
    import("../shell").then(
      ({ openShell }) => box.current && !closed.signal.aborted && openShell(box.current, ctid, closed.signal, setEnded),
      () => setEnded("The terminal could not be loaded. Reload the page."),
    );
    return () => closed.abort();
  }, [ctid]);
  const reconnect = (
    <button type="button" onClick={again}>
      Reconnect
    </button>
  );
  return (
    <Card title="Terminal" actions={ended ? reconnect : <small>It blocks a live migration while it is open. Shift+Tab leaves it.</small>}>
      <Alert error={ended} />
      <div class="shell">
        <div ref={box} />
      </div>
    </Card>
  );
}
