// Orders for a container, and the wait for their outcome. The master answers when an order is stored; the node carries it out later.
import { api, type Container, ok, onContainer, orNull, type Schema, sleep } from "./api";
import { title } from "./format";
import { reload } from "./hooks";
import type { paths } from "./schema";

type Stored = Schema["Container"];

/** Resolves with the container's record once `done` accepts it. `done` may throw. */
async function until(of: Stored, done: (c: Container) => boolean): Promise<Container> {
  reload();
  for (;;) {
    const c = await orNull(ok(api.GET("/v1/containers/{container}", onContainer(of.ctid))));
    if (!c) throw new Error(`${title(of)} no longer exists; Events says why.`);
    if (done(c)) return c;
    if (c.node_state === "offline") throw new Error(`${title(c)}: its node ${c.node} is offline, so the outcome is not known.`);
    await sleep(400);
  }
}

export async function created(ordered: Stored): Promise<Container> {
  const c = await until(ordered, (c) => c.state !== "creating");
  if (c.state === "failed" || c.state === "destroying")
    throw new Error(`${title(c)} could not be created: ${c.reason ?? "it was destroyed"}`);
  return c;
}

/** Waits for a start or a stop. */
export const settled = (ordered: Stored) =>
  until(ordered, (c) => {
    if (c.want !== ordered.want || (c.failed === c.run_gen && c.run_gen > 0))
      throw new Error(`${title(c)} is not ${ordered.want}: ${c.reason || "another order came between"}`);
    return c.state === ordered.want && !c.replica?.promote && !(c.stop_pending && !c.missing);
  });

export const start = async (c: Stored) =>
  settled(await ok(api.POST("/v1/containers/{container}/start", { ...onContainer(c.ctid), body: {} })));

export const stop = async (c: Stored, force: boolean) =>
  settled(await ok(api.POST("/v1/containers/{container}/stop", { ...onContainer(c.ctid), body: { force } })));

export const taskName = (t: Schema["Task"]) => (t.source ? "restore" : t.rebuild ? "rebuild" : t.kind);

/** Waits for the task that the order has opened, and returns `success` with the task's warning. */
export async function finished(ordered: Stored, success: string): Promise<string> {
  const find = (c: Stored) => [c.task, c.last_restore].find((t) => t && t.id === ordered.task?.id);
  const task = find(await until(ordered, (c) => !find(c)?.open));
  if (!task) throw new Error(`${title(ordered)} has begun another task; Events says how this one has ended.`);
  if (task.error) throw new Error(`The ${taskName(task)} of ${title(ordered)} did not succeed: ${task.error}`);
  return task.warning ? `${success} Warning: ${task.warning}` : success;
}

export type Change = NonNullable<paths["/v1/containers/{container}"]["patch"]["requestBody"]>["content"]["application/json"];

/** Changes parameters, and waits until the node has changed disks and mounts. It undoes a change that fails. */
export async function change(of: Stored, body: Change, success = `${title(of)} was changed.`): Promise<string> {
  const asked = await ok(api.PATCH("/v1/containers/{container}", { ...onContainer(of.ctid), body }));
  if (asked.disk_before || asked.attachments_before) {
    const files = ({ spec }: Stored) => JSON.stringify([spec.resources.disk_bytes, spec.diskinodes, spec.layout, spec.volumes]);
    const c = await until(asked, (c) => !c.disk_before && !c.attachments_before);
    if (files(c) !== files(asked)) throw new Error(`${title(c)} keeps its disks as they were: ${c.reason}`);
  }
  return asked.warnings.length ? `The change is stored, but: ${asked.warnings.join("; ")}` : success;
}

/** Why the container takes no order now. */
export function lockOf(c: Container): string | undefined {
  if (c.migration) return `${title(c)} is locked while it migrates.`;
  if (c.task?.open) return `${title(c)} is locked while its ${taskName(c.task)} runs.`;
  if (c.adopt) return `${title(c)} is locked until the masters, which were restored, have found it.`;
  if (c.state === "creating") return `${title(c)} is being created.`;
  if (c.state === "destroying") return `${title(c)} is being destroyed.`;
  if (c.state === "failed") return `${title(c)} could not be created, and can only be destroyed.`;
  return undefined;
}
