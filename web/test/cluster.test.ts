import assert from "node:assert/strict";
import type { Schema } from "../src/api";
import { cli, destroy, guest, inside, json, scratch, show, visit } from "./lab";
import {
  badge,
  browser,
  card,
  dialog,
  faults,
  field,
  fill,
  finish,
  gone,
  heading,
  look,
  markup,
  menu,
  notices,
  open,
  order,
  origin,
  page,
  press,
  refusesMarkup,
  row,
  sees,
  staysText,
  step,
  submit,
} from "./session";

await step("a template is uploaded", async () => {
  await menu("Templates");
  await press("Upload");
  await field("File").setInputFiles(scratch("busybox.tar"));
  await fill({ Name: "tiny" });
  await refusesMarkup("Upload", "Name");
  await submit("Upload");
  await row("tiny").waitFor();
  await look("templates");
});

await step("a network is created and made the default, and a new container gets an address from it", async () => {
  await menu("Networks");
  await press("New network");
  await dialog.getByText("More options").click();
  await fill({
    Name: "back",
    Subnets: "10.50.0.0/24",
    "NAT:": true,
    "NAT addresses": "10.77.0.200",
    "Address range": "10.50.0.100-10.50.0.199",
  });
  await refusesMarkup("Create", "Name", "Subnets", "NAT addresses", "Nodes");
  await submit("Create");
  await sees("Network back", heading);
  await menu("Networks");
  await order("Make default", row("back"));
  await badge("for new containers", row("back"));
  await look("networks");

  await menu("Containers");
  await press("New container");
  await field("Network").getByRole("option", { name: "back" }).waitFor({ state: "attached" });
  assert.equal(await field("Network").inputValue(), "back");
  assert.equal(
    await field("Network")
      .getByRole("option", { name: /default/i })
      .count(),
    1,
  );
  await fill({ Name: "front", Template: "tiny", CPUs: "0.2", Memory: "128M", Disk: "256M" });
  await submit("Create");
  assert.match(await inside("front", "ip address"), /10\.50\.0\.100/);
  await menu("Networks");
  await order("Make default", row(/^default/));
});

await step("a port is forwarded, and the network is changed", async () => {
  await open("networks/back");
  await order("Forward a port", card("Forwarded ports"), { Port: "8080", Container: "front", "Port in the container": "80" }, "Forward");
  await row(/8080 tcp front 10\.50\.0\.100:80/).waitFor();
  assert.match(await cli("network", "forward", "list"), /8080/);
  await look("network");
  await order("Remove", row("8080"));
  await sees("No port is forwarded");
  await order("Change", heading, { "NAT addresses": "10.77.0.201" }, "Save");
  await sees("10.77.0.201", card("Details"));
  await sees("NAME.back.internal", card("Details"));
  await sees("answers and forwarded ports", card("Details"));
  await order("Change", heading, { "Allow inbound": true }, "Save");
  await sees("all connections", card("Details"));
  await order(
    "Forward a port",
    card("Forwarded ports"),
    { Port: "8000-8009", Container: "front", "Port in the container": "90" },
    "Forward",
  );
  await row(/8000-8009 tcp front 10\.50\.0\.100:90-99/).waitFor();
  await order("Remove", row("8000-8009"));
  await sees("No port is forwarded");
});

await step("a security group is created, given to a container, changed and removed", async () => {
  await menu("Security groups");
  await order("New group", heading, { Name: "edge", Description: markup, Rules: "in tcp 80,443\nin icmp" }, "Create");
  await sees("in tcp 80,443", card("Details"));
  await staysText(card("Details"));
  await open("containers/front/settings");
  await order("Edit", card("Networking"), { "Security groups": "edge" }, "Save");
  await sees("0 in, 0 out", card("Networking"));
  await open("security-groups/edge");
  await row(/front 10\.50\.0\.100/).waitFor();
  await order("Change", heading, { Rules: "in tcp 80,443\nin udp 53 from edge" }, "Save");
  assert.deepEqual((await json<Schema["SecurityGroupResponse"]>("security-group", "show", "edge")).rules, [
    "in tcp 80,443",
    "in udp 53 from edge",
  ]);
  await look("security-group");
  await cli("set", "front", "--security-group", "none");
  await menu("Security groups");
  await order("Remove", row(/^edge/));
  await sees("There is no security group");
});

await step("a user's role is changed, a token is revoked and the user is removed", async () => {
  await cli("user", "add", "auditor", "--role", "viewer", "--file", scratch("auditor.json"));
  await cli("api-token", "create", markup);
  await menu("Users");
  await sees("vzctl-cluster user add");
  await order("Change role", row("auditor"), { Role: "operator" }, "Save");
  assert.equal((await json<Schema["User"][]>("user", "list")).find((u) => u.name === "auditor")?.role, "operator");
  await staysText(card("Tokens and sessions"));
  await look("users");
  await order("Revoke", row("onerror"));
  assert.doesNotMatch(await cli("api-token", "list"), /onerror/);
  await order("Remove", row("auditor"), { "Type auditor to confirm": "auditor" });
  await gone(row("auditor"));
});

await step("failover is disarmed and armed", async () => {
  await menu("High availability");
  await order("Disarm failover", heading, { Reason: markup });
  await badge("disarmed");
  await staysText(card("State"));
  assert.ok((await json<Schema["HAStatus"]>("ha", "status")).disarmed);
  await press("Arm failover");
  await badge("armed");
});

await step("the audit log and the events name containers, and use words", async () => {
  await menu("Audit log");
  await row(/disarm failover/).waitFor();
  await page.getByRole("searchbox").fill("onerror");
  await staysText(card("Records"));
  await page.getByRole("searchbox").fill("");
  await fill({ User: "admin", Object: "front" }, card("Search the whole log"));
  await press("Search");
  await gone(row(/disarm failover/));
  await row(/user admin create the container front .*start.*ok/).waitFor();
  await press("Verify");
  await sees("The logs of 3 masters are whole", notices);
  await look("audit");
  await menu("Events");
  await page.getByRole("searchbox").fill("front");
  await row(/front .*admin asked to start the container/).waitFor();
  await look("events");
});

await step("markup in the masters' texts stays text", async () => {
  const job = {
    id: "task/101.1",
    state: "failed",
    summary: markup,
    reason: `see 'vzctl-cluster ${markup}'`,
    done: 0,
    total: 1,
    created: new Date(),
  };
  await page.route("**/v1/jobs?*", (route) => route.fulfill({ json: { jobs: [job], next_page_token: "" } }));
  await menu("Jobs");
  await staysText(row("failed"));
  await page.route("**/v1/ha", (route) => route.fulfill({ status: 409, json: { detail: markup } }));
  await menu("High availability");
  await staysText(page.getByRole("alert"));
  await page.unrouteAll();
});

/** The buttons that a role sees on each page, but for those that sort or turn pages. No request may be refused. */
async function offeredTo(role: string, paths: string[]) {
  const other = await visit(browser, await cli("ui", "--role", role), faults);
  await other.getByRole("heading", { name: "Cluster" }).waitFor();
  other.on("response", (r) => r.status() === 403 && faults.push(`${role} was refused ${r.url()}`));
  const offered = new Set<string>();
  for (const path of paths) {
    await other.goto(`${origin}/#/${path}`);
    await other.locator(`main:has(h1):not(:has(.loading)), main:has([role=alert])`).waitFor();
    await other
      .locator(`nav a[aria-current][href="#/${path.includes("front") || path.includes("n1/") ? path : path.split("/")[0]}"]`)
      .waitFor();
    for (const label of await other.locator("main button:not(th button), main input[aria-label^=Select]").allInnerTexts())
      offered.add(label);
  }
  await other.context().close();
  return [...offered].filter((label) => !["Previous", "Next"].includes(label));
}

await step("a viewer is offered no change, and an operator none of an admin's", async () => {
  const admins = ["networks", "networks/back", "ha", "masters", "users"];
  const tabs = ["", "settings", "limits", "volumes", "snapshots", "backups", "availability", "migrations"].map(
    (tab) => `containers/front/${tab}`,
  );
  const rest = [
    "",
    "containers",
    "nodes",
    "nodes/n1/",
    "nodes/n1/maintenance",
    "templates",
    "volumes",
    "backups",
    "replicas",
    "jobs",
    "migrations",
    "rolling",
    "rebalance",
    "events",
  ];
  assert.deepEqual(await offeredTo("viewer", [...admins, ...tabs, ...rest]), []);
  assert.deepEqual(await offeredTo("operator", admins), []);
  await guest("front-root", "--privileged");
  assert.deepEqual(await offeredTo("operator", ["containers/front-root/settings"]), ["Start", "Stop", "Restart", "Suspend", "Migrate"]);
  await destroy("front-root");
});

await step("the container, its network and its template are removed", async () => {
  await open(`containers/${(await show("front")).ctid}`);
  await order("Destroy", heading, { "Type front to confirm": "front", Force: true });
  await menu("Networks");
  await order("Remove", row("back"));
  await gone(row("back"));
  await menu("Templates");
  await order("Remove", row("tiny"));
  assert.doesNotMatch(await cli("template", "list"), /tiny/);
});

await finish();
