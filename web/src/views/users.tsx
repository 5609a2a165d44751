import { useContext } from "preact/hooks";
import { api, ok, onID, type Schema } from "../api";
import { Caller, useMay, usePoll } from "../hooks";
import { timeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Select, TypeToConfirm } from "../ui/fields";
import { Card, Command, Heading } from "../ui/layout";
import { Warnings } from "../ui/prose";
import { Table } from "../ui/table";

type User = Schema["User"];
type Token = Schema["APITokenInfo"];

const roles = { viewer: "Viewer: reads", operator: "Operator: runs containers and nodes", admin: "Admin: may do everything" };
const kinds: Record<string, string> = { api: "API token", login: "login link", session: "browser session" };

export function UsersView() {
  const admin = useMay("admin");
  return (
    <>
      <Heading title="Users" />
      {admin && <Users />}
      <Tokens all={admin} />
      <Card title="New credentials">
        <p>A browser's session cannot hand out credentials. Use the command line, which has your certificate:</p>
        <Command>
          {admin && "vzctl-cluster user add NAME --role operator\n"}
          vzctl-cluster api-token create NAME --duration 720h
        </Command>
      </Card>
    </>
  );
}

function Users() {
  const { data, error } = usePoll(async () => (await ok(api.GET("/v1/users"))).items ?? [], "", 5000);
  const me = useContext(Caller).user;
  const actions = (u: User) => {
    const at = { params: { path: { user: u.name } } };
    const own = <Warnings of={[u.name === me && "This is you. You will lose access to this view."]} />;
    return (
      <>
        <Dialog
          label="Change role"
          title={`Role of ${u.name}`}
          submit="Save"
          run={(v) => ok(api.PATCH("/v1/users/{user}", { ...at, body: { role: v.choice("role") } }))}
        >
          {own}
          <Select label="Role" name="role" value={u.role} options={roles} wide />
        </Dialog>
        <Dialog label="Remove" title={`Remove the user ${u.name}`} kind="danger" run={() => ok(api.DELETE("/v1/users/{user}", at))}>
          {own}
          <p>All certificates, tokens and sessions of this user stop working.</p>
          <TypeToConfirm name={u.name} />
        </Dialog>
      </>
    );
  };
  return (
    <Card title="Accounts">
      <Table<User>
        rows={data}
        error={error}
        id={(u) => u.name}
        filter="Filter users"
        empty="There is no user."
        actions={actions}
        columns={{
          Name: (u) => u.name,
          Role: (u) => u.role,
          Added: timeColumn((u) => u.created),
          "Certificate ends": timeColumn((u) =>
            u.certificates
              ?.map((c) => c.expires)
              .sort()
              .at(-1),
          ),
        }}
      />
    </Card>
  );
}

const revoke = (t: Token) => (
  <Dialog
    label="Revoke"
    title={`Revoke this ${kinds[t.kind] ?? "token"} of ${t.user}`}
    kind="danger"
    run={() => ok(api.DELETE("/v1/tokens/{id}", onID(t.id)))}
  >
    <p>Whatever uses {t.name || t.id} loses its access at once.</p>
  </Dialog>
);

/** Only an admin's session may end another token. */
function Tokens({ all }: { all: boolean }) {
  const { data, error } = usePoll(async () => (await ok(api.GET("/v1/tokens", { params: { query: { all } } }))).items ?? [], "", 5000);
  return (
    <Card title="Tokens and sessions">
      <Table<Token>
        rows={data}
        error={error}
        id={(t) => t.id}
        filter="Filter tokens"
        empty="There is none."
        actions={all && revoke}
        columns={{
          Name: { by: (t) => t.name || t.id, cell: (t) => <span class="prose">{t.name || t.id}</span> },
          Kind: (t) => kinds[t.kind] ?? t.kind,
          User: (t) => t.user,
          Role: (t) => t.role,
          Created: timeColumn((t) => t.created),
          Ends: timeColumn((t) => t.expires),
        }}
      />
    </Card>
  );
}
