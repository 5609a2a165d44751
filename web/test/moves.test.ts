// Migration and maintenance, from the login to the logout. The steps build on each other, and need the cluster to themselves.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { inspect } from "./inspect";
import { cli, destroy, guest, show, visit } from "./lab";
import {
  badge,
  browser,
  button,
  card,
  dialog,
  faults,
  field,
  fill,
  finish,
  follow,
  gone,
  heading,
  link,
  look,
  markup,
  menu,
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

await step("the link logs in once", async () => {
  await card("Nodes").getByRole("article", { name: "n3" }).waitFor();
  assert.equal(page.url(), `${origin}/#/`);
  assert.equal(await page.evaluate(() => document.cookie), "");
  const second = await visit(browser, link, faults);
  await second.getByText("used up").waitFor();
  assert.deepEqual(await inspect(second, "login"), []);
  await second.context().close();
});

await step("settings are saved", async () => {
  await menu("Rebalancing");
  await press("Change");
  await fill({ Mode: "off" }); // or the cluster's own plans would take the place of ours
  await submit("Save");
  await sees(/^off$/, card("Settings"));
});

await step("a container is created", async () => {
  await menu("Containers");
  await press("New container");
  await fill({ Name: "cache", Template: "busybox", Node: "n1", Addresses: "10.77.1.1/16", Memory: "lots" });
  await press("Create", dialog);
  await sees("is not a size", dialog);
  await dialog.getByLabel("Memory").fill("256M");
  await submit("Create");
  await badge("running", heading);
  assert.equal((await show("cache")).node, "n1");
});

await step("limits reach the container", async () => {
  await follow("Limits");
  await press("Edit");
  await field("Memory").fill("384M");
  await cli("set", "cache", "--cpuunits", "2000");
  await submit("Save");
  await card("Counters")
    .getByRole("row", { name: /^Memory .* 384 MiB/ })
    .waitFor();
  await look("limits");
  const { spec } = await show("cache");
  assert.deepEqual([spec.resources.memory_bytes, spec.resources.cpu_milli, spec.cpuunits], [384 << 20, 1000, 2000]);
});

await step("the terminal is a shell, and markup in it and in the console stays text", async () => {
  await cli("exec", "cache", "--", "sh", "-c", 'echo "$0" >/markup; head -c 20000000 /dev/urandom >/ballast', markup);
  await follow("Terminal");
  await sees("~ #", card("Terminal"));
  await page.keyboard.type("tee /dev/console </markup; echo columns-$(stty size | cut -d' ' -f2)\n");
  await staysText(card("Terminal"));
  await sees(/columns-1\d\d/, card("Terminal"));
  await look("terminal");
  await page.keyboard.press("Shift+Tab");
  assert.equal(await card("Terminal").locator(":focus").count(), 0);
  await card("Terminal").locator(".shell").click();
  await page.keyboard.type("exit 3\n");
  await sees("exit code 3");
  await follow("Console log");
  await staysText(card("Console log"));
  await look("console");
});

await step("usage is plotted", async () => {
  await follow("Summary");
  await page.getByRole("img", { name: /^Memory: ([5-9]|\d\d+) samples/ }).waitFor();
  await sees(/ MiB$/, card("Memory"));
  await look("container");
});

await step("a node has plots and labels, and markup in a reason stays text", async () => {
  await cli("node", "label", "n1", "old=yes");
  await open("nodes/n1");
  await page.getByRole("img", { name: /^Memory: [1-9]/ }).waitFor();
  await sees(/free of/, card("Host"));
  await press("Edit labels");
  await refusesMarkup("Save", "Labels");
  await fill({ Labels: "rack=r1" });
  await submit("Save");
  await press("Cordon");
  await dialog.getByLabel("Reason").fill(markup);
  await submit("Cordon");
  await staysText(card("Host"));
  await sees(/^rack=r1$/, card("Host"));
  await look("node");
  await menu("Cluster");
  await staysText(card("Events"));
  await follow("n1", card("Nodes"));
  await press("Uncordon");
  await button("Cordon").waitFor();
});

await step("the preview shows a blocker", async () => {
  await guest("sandboxed", "--on", "n1", "--sandbox", "full");
  await follow("Maintenance");
  await press("Preview evacuation");
  await badge("blocked", card("Evacuate").getByRole("row", { name: "sandboxed" }));
  assert.ok(await page.getByRole("button", { name: "Start evacuation" }).isDisabled());
  await look("preview");
  await destroy("sandboxed");
});

await step("an evacuation is paused, resumed and cancelled", async () => {
  await page.getByLabel("Bandwidth").fill("64K");
  await press("Preview evacuation");
  await press("Start evacuation");
  await badge("running", card("Evacuation").getByRole("row", { name: "cache" }));
  await look("evacuation");
  await menu("Cluster");
  await badge("copy", card("Moves in flight").getByRole("row", { name: "cache" }));
  await look("cluster");
  await open("nodes/n1/maintenance");
  await press("Pause");
  await badge("paused", card("Evacuation"));
  await press("Resume");
  await page.getByRole("button", { name: "Pause" }).waitFor();
  await order("Cancel", card("Evacuation"), {}, "Cancel the job");
  await badge("cancelled", card("Evacuation"));
  assert.equal((await show("cache")).node, "n1");
});

await step("the node is evacuated", async () => {
  await press("Preview evacuation");
  await press("Start evacuation");
  await sees("n1 is drained, and safe to power off");
  await badge("moved", card("Evacuation"));
  await look("drained");
  assert.notEqual((await show("cache")).node, "n1");
});

await step("the timeline has both hosts, the rounds and the downtime", async () => {
  await follow("Timeline");
  await badge("done", heading);
  const lane = (name: string, host: string) => card("Timeline").locator(".lane", { hasText: name }).locator(`i.${host}`).first().waitFor();
  await Promise.all([lane("dump", "source"), lane("files rounds", "source"), lane("restore", "target")]);
  await sees("freeze", card("During the downtime"));
  await sees("memory 1", card("Pre-copy rounds"));
  await sees("Planned", card("Estimated and real downtime"));
  await sees("Measured", card("Estimated and real downtime"));
  await look("migration");
});

await step("the node is restored", async () => {
  await open("nodes/n1/maintenance");
  await press("Preview restore");
  await press("Start restore");
  await badge("done", card("Restore"));
  assert.equal((await show("cache")).node, "n1");
});

await step("a rebalancing plan waits for approval", async () => {
  await guest("web", "--count", "4", "--on", "n1");
  await menu("Rebalancing");
  await press("Make a plan");
  const plan = page.getByRole("region", { name: /^Plan \d/ });
  await badge("advised", plan);
  const reserved = plan
    .getByRole("row", { name: /^n1 Before/ })
    .getByRole("cell")
    .last();
  const [before = 0, after = 0] = (await reserved.innerText()).match(/\d+/g)?.map(Number) ?? [];
  assert.ok(after < before, `${before}% of n1 is reserved before and ${after}% after`);
  await look("rebalance");
  await press("Approve");
  await badge("done", plan.locator("header"));
  await menu("Migrations");
  await badge("done", card("History").getByRole("row").nth(1));
  await page.getByRole("searchbox").fill("cache");
  await row(/cache .* done/).waitFor();
  await gone(row("web-"));
  await look("migrations");
});

await step("a container is found, migrated, stopped, started and destroyed", async () => {
  await menu("Containers");
  await sees("cache", card("All containers"));
  await page.getByRole("searchbox").fill("WEB-3");
  await gone(row("cache"));
  await follow("web-3");
  const was = (await show("web-3")).node;
  await press("Migrate");
  await submit("Migrate");
  await badge("done", heading);
  assert.notEqual((await show("web-3")).node, was);
  await follow("web-3");
  const stop = async () => {
    await press("Stop");
    await dialog.getByLabel("Kill").check();
    await submit("Stop");
    await badge("stopped", heading);
  };
  await stop();
  await page.route("**/start", (route) => route.fulfill({ status: 503 }), { times: 1 }); // as during an election
  await press("Start");
  await stop();
  await order("Migrate", heading);
  await sees("It was not running");
  await badge("done");
  assert.equal(await page.getByText("Estimated and real downtime").count(), 0);
  await follow("web-3");
  await order("Destroy", heading, { "Type web-3 to confirm": "web-3" });
  await sees("cache", card("All containers"));
  await gone(row("web-3"));
});

await step("a snapshot is made, restored and deleted", async () => {
  await follow("web-4");
  await follow("Snapshots");
  await press("New snapshot");
  await dialog.getByLabel("Name").fill("before");
  await dialog.getByLabel("Description").fill(markup);
  await submit("Create");
  await staysText(card("Snapshots"));
  await look("snapshots");
  await cli("exec", "web-4", "--", "touch", "/later");
  await press("Suspend");
  await badge("suspended", heading);
  await press("Restore");
  await submit("Restore");
  await badge("stopped", heading);
  await press("Start");
  await badge("running", heading);
  await cli("exec", "web-4", "--", "test", "!", "-e", "/later");
  await press("Delete");
  await submit("Delete");
  await sees("has no snapshots");
});

await step("another site cannot use the session", async () => {
  const form = `<form method="post" action="${origin}/v1/containers/cache/stop"><button>go</button></form>`;
  const site = createServer((_, response) => response.setHeader("Content-Type", "text/html").end(form)).listen(0, "127.0.0.1");
  await once(site, "listening");
  const other = await page.context().newPage();
  try {
    await other.goto(`http://127.0.0.1:${(site.address() as AddressInfo).port}/`);
    const [answer] = await Promise.all([other.waitForResponse(/\/stop$/), other.getByRole("button").click()]);
    assert.equal(answer.status(), 403);
    assert.equal((await show("cache")).want, "running");
  } finally {
    await other.close();
    site.close();
  }
});

await step("logging out ends the session", async () => {
  await destroy("cache", "web-1", "web-2", "web-4");
  await press("Log out", page.getByRole("navigation", { name: "Main" }));
  await sees("Log in to vzcluster");
});

await finish();
