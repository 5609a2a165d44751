import type { ComponentChildren } from "preact";
import { api, ok, onNode, orNull } from "../api";
import { usePoll } from "../hooks";
import { Banner } from "../ui/prose";
import { isFixedGateway } from "../wording";

/** Says `safe` of a drained node, unless its evacuation has warned that containers still need it as their gateway. */
export function Drained({ name, safe, actions }: { name: string; safe: string; actions?: ComponentChildren }) {
  const load = async () => ({ job: await orNull(ok(api.GET("/v1/nodes/{node}/maintenance", onNode(name)))) });
  const { data, error } = usePoll(load, name);
  let doubt = data && !error ? "" : `${name} is drained. Its warnings are not loaded yet, so do not power it off.`;
  if (isFixedGateway(name, data?.job?.warnings))
    doubt = `${name} is drained, but it is still the containers' gateway: while it is off, they reach only each other.`;
  return (
    <Banner tone={doubt ? "warn" : "good"} actions={actions}>
      {doubt || safe}
    </Banner>
  );
}
