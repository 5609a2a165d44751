import { api, ok, onID, type Schema } from "../api";
import { useMay, usePoll } from "../hooks";
import { stateColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, TypeToConfirm } from "../ui/fields";
import { Card, Command, Heading } from "../ui/layout";
import { Table } from "../ui/table";

type Master = Schema["MasterInfo"];

const stateOf = (m: Master) => (m.not_joined ? "not joined" : !m.state ? "unreachable" : m.leader ? "leader" : "follower");

const stepDown = async () => `${(await ok(api.POST("/v1/leader/step-down", { body: {} }))).was} has handed over the leadership.`;

const actions = (m: Master) => (
  <Dialog
    label="Remove"
    title={`Remove the master ${m.id}`}
    kind="danger"
    run={(v) => ok(api.DELETE("/v1/masters/{id}", { params: { ...onID(m.id).params, query: { force: !!v("force") } } }))}
  >
    <p>Its certificate is revoked. To join again it needs a new token and an empty data directory.</p>
    <TypeToConfirm name={m.id} />
    <Check label="Force: even if an even number of voters remains" name="force" />
  </Dialog>
);

export function MastersView() {
  const { data, error } = usePoll(async () => (await ok(api.GET("/v1/masters"))).items ?? [], "", 3000);
  const admin = useMay("admin");
  return (
    <>
      <Heading title="Masters">
        <Dialog
          label="Change the leader"
          title="Change the leader"
          needs="admin"
          locked={data?.length === 1 && "There is no other master."}
          run={stepDown}
        >
          <p>
            The master that is most up to date takes over. Containers and jobs go on, but downloads, uploads and clones in progress fail.
          </p>
        </Dialog>
      </Heading>
      <Card title="Members">
        <Table<Master>
          rows={data}
          error={error}
          id={(m) => m.id}
          empty="There is no master."
          actions={admin && actions}
          columns={{
            Master: (m) => m.id,
            State: stateColumn(stateOf, (m) => m.error ?? m.state?.alarms?.join("; ")),
            Votes: (m) => (m.voter ? "yes" : "no"),
            Address: (m) => m.api_addr,
            "Behind by": (m) => m.state && m.lag,
            Version: (m) => m.state?.version,
          }}
        />
      </Card>
      {admin && (
        <Card title="Adding a master">
          <p>A browser's session cannot hand out credentials. This prints a token with which a host can join:</p>
          <Command>vzctl-cluster master token</Command>
        </Card>
      )}
    </>
  );
}
