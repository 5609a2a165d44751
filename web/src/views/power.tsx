// The buttons in a container's heading.
import { api, type Container, ok, onContainer } from "../api";
import { title } from "../format";
import { go } from "../hooks";
import { finished, lockOf, settled, start, stop } from "../orders";
import { Action } from "../ui/button";
import { Dialog } from "../ui/dialog";
import { Check, TypeToConfirm } from "../ui/fields";
import type { Values } from "../ui/form";
import { CloneDialog } from "./copies";
import { MigrateDialog } from "./migrate";

export function Power({ c }: { c: Container }) {
  const at = onContainer(c.ctid);
  const name = title(c);
  const common = { needs: "operator", locked: lockOf(c) } as const;
  const running = c.state === "running";
  const restart = async (v: Values) => {
    await settled(await ok(api.POST("/v1/containers/{container}/restart", { ...at, body: { force: !!v("force") } })));
    return `${name} was restarted.`;
  };
  const suspend = async () =>
    finished(await ok(api.POST("/v1/containers/{container}/suspend", { ...at, body: {} })), `${name} is suspended.`);
  const destroy = async (v: Values) => {
    await ok(api.DELETE("/v1/containers/{container}", { params: { ...at.params, query: { force: !!v("force") } } }));
    go("containers");
  };
  const kill = <Check label="Kill it without a shutdown" name="force" />;
  const undestroyable = c.spec.protect
    ? `${name} is protected. Turn that off in its settings first.`
    : (!!c.migration || c.task?.open) && lockOf(c);
  return (
    <>
      <Action
        {...common}
        label={c.suspended ? "Resume" : "Start"}
        kind="primary"
        locked={lockOf(c) ?? (running && `${name} runs already.`)}
        run={() => start(c).then(() => `${name} runs.`)}
      />
      <Dialog
        {...common}
        label="Stop"
        title={`Stop ${name}`}
        locked={lockOf(c) ?? (!running && !c.suspended && c.want !== "running" && `${name} does not run.`)}
        run={(v) => stop(c, !!v("force")).then(() => `${name} is stopped.`)}
      >
        {c.suspended ? <Check label="Discard its saved memory" name="force" required /> : kill}
      </Dialog>
      <Dialog
        {...common}
        label="Restart"
        title={`Restart ${name}`}
        locked={lockOf(c) ?? (!running && `${name} does not run.`)}
        run={restart}
      >
        {kill}
      </Dialog>
      <Action {...common} label="Suspend" locked={lockOf(c) ?? (!running && `${name} does not run.`)} run={suspend} />
      <MigrateDialog c={c} />
      <CloneDialog c={c} />
      <Dialog label="Destroy" title={`Destroy ${name}`} kind="danger" locked={undestroyable} run={destroy}>
        <p>Its files, volumes and snapshots are deleted. Backups in repositories stay.</p>
        <TypeToConfirm name={name} />
        {(running || c.status === "unknown") && <Check label="Force: kill it, since it may be running" name="force" required />}
      </Dialog>
    </>
  );
}
