import { useEffect, useState } from "preact/hooks";
import type { Schema } from "../api";
import { Card, Empty } from "../components";
import { clock } from "../format";

const shown = 12;
const pages: Record<string, string> = { container: "containers", node: "nodes", migration: "migrations" };

/** The newest events. since is the store's revision when the view opened. */
export function Events({ since }: { since: number }) {
  const [events, setEvents] = useState<(Schema["Event"] & { key: number })[]>([]);
  const [first] = useState(Math.max(since - shown, 0));
  useEffect(() => {
    let [after, key, timer] = [String(first), 0, 0];
    let source: EventSource;
    const connect = () => {
      source = new EventSource(`/v1/events?after=${after}`);
      source.onmessage = (e) => {
        after = e.lastEventId || after;
        const event = { ...JSON.parse(e.data), key: key++ };
        setEvents((was) => [event, ...was].slice(0, shown));
      };
      // The browser gives up on an HTTP error, as while the masters elect a leader.
      source.onerror = () => {
        source.close();
        timer = window.setTimeout(connect, 3000);
      };
    };
    connect();
    return () => {
      clearTimeout(timer);
      source.close();
    };
  }, [first]);
  return (
    <Card title="Events">
      {events.length === 0 && <Empty>Nothing has happened lately.</Empty>}
      <ul class="feed">
        {events.map((e) => {
          const [kind = "", id] = e.object.split("/");
          return (
            <li key={e.key}>
              <time>{clock(e.time)}</time> {pages[kind] ? <a href={`#/${pages[kind]}/${id}`}>{e.object}</a> : e.object} {e.what}
              {e.why && <small>{e.why}</small>}
            </li>
          );
        })}
      </ul>
    </Card>
  );
}
