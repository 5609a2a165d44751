// One session from the login to the logout. The steps build on each other; e2e/web runs them against its lab.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import type { Locator } from "playwright-core";
import { cli, lab, launch, screenshot, show, visit } from "./lab";

const markup = `<img src=x onerror="document.title='broken'"><u>text</u>`;
const small = ["--ostemplate", "busybox", "--cpus", "0.2", "--ram", "256M", "--diskspace", "256M", "--start"];

const faults: string[] = [];
const browser = await launch();
const link = await cli("ui");
const page = await visit(browser, link, faults);
const origin = new URL(link).origin;

const open = (path: string) => page.goto(`${origin}/#/${path}`);
const card = (name: string) => page.getByRole("region", { name, exact: true });
const dialog = page.getByRole("dialog");
const heading = page.locator(".heading");
const press = (name: string, within: Locator = page.locator("body")) => within.getByRole("button", { name, exact: true }).click();
const follow = (name: string, within: Locator = page.locator("body")) => within.getByRole("link", { name, exact: true }).first().click();
const sees = (text: string | RegExp, within: Locator = page.locator("body")) => within.getByText(text).first().waitFor();
const badge = (state: string, within: Locator) => within.locator(".badge").getByText(state, { exact: true }).first().waitFor();

async function submit(name: string) {
  await press(name, dialog);
  await dialog.waitFor({ state: "detached" });
}

async function staysText(within: Locator) {
  await sees(markup, within);
  assert.equal(await page.locator("main img, main u").count(), 0);
  assert.equal(await page.title(), "vzcluster");
}

let failed = false;
const step = (name: string, run: () => Promise<void>) =>
  test(name, { skip: failed }, async () => {
    try {
      await run();
      assert.deepEqual(faults, []);
    } catch (e) {
      failed = true;
      await screenshot(page, "failure");
      console.log(await page.locator("body").innerText(), faults);
      throw e;
    }
  });

await step("the link logs in once", async () => {
  await card("Nodes").getByRole("article", { name: "n3" }).waitFor();
  assert.equal(page.url(), `${origin}/#/`);
  assert.equal(await page.evaluate(() => document.cookie), "");
  const second = await visit(browser, link, faults);
  await second.getByText("used up").waitFor();
  await screenshot(second, "login");
  await second.context().close();
});

await step("settings are saved", async () => {
  await follow("Rebalancing");
  await press("Change");
  await dialog.getByLabel("Mode").selectOption("off"); // or the cluster's own plans would take the place of ours
  await submit("Save");
  await sees(/^off$/, card("Settings"));
});

await step("a container is created", async () => {
  await follow("Containers");
  await press("New container");
  await dialog.getByLabel("Name").fill("cache");
  await dialog.getByLabel("Template").selectOption("debian-redis");
  await dialog.getByLabel("Node").fill("n1");
  await dialog.getByLabel("Addresses").fill("10.77.1.1/16");
  await dialog.getByLabel("Memory").fill("lots");
  await press("Create", dialog);
  await sees("is not a size", dialog);
  await screenshot(page, "create");
  await dialog.getByLabel("Memory").fill("256M");
  await submit("Create");
  await badge("running", heading);
  assert.equal((await show("cache")).node, "n1");
});

await step("limits reach the container", async () => {
  await follow("Limits");
  await page.getByLabel("Memory", { exact: true }).fill("384M");
  await cli("set", "cache", "--cpuunits", "2000");
  await press("Save");
  await sees("Saved.");
  await card("Counters")
    .getByRole("row", { name: /^Memory .* 384 MiB/ })
    .waitFor();
  await screenshot(page, "limits");
  const { spec } = await show("cache");
  assert.deepEqual([spec.resources.memory_bytes, spec.resources.cpu_milli, spec.cpuunits], [384 << 20, 1000, 2000]);
});

await step("the terminal is a shell, and markup in it and in the console stays text", async () => {
  await cli("exec", "cache", "--", "sh", "-c", 'echo "$0" >/markup; head -c 20000000 /dev/urandom >/ballast', markup);
  await follow("Terminal");
  await sees("root@cache", card("Terminal"));
  await page.keyboard.type("tee /dev/console </markup; echo columns-$(stty size | cut -d' ' -f2)\n");
  await staysText(card("Terminal"));
  await sees(/columns-1\d\d/, card("Terminal"));
  await screenshot(page, "terminal");
  await page.keyboard.type("exit 3\n");
  await sees("exit code 3");
  await follow("Console log");
  await staysText(card("Console log"));
});

await step("usage is plotted", async () => {
  await follow("Usage");
  await page.getByRole("img", { name: /^Memory: ([5-9]|\d\d+) samples/ }).waitFor();
  await sees(/ MiB$/, card("Memory"));
  await screenshot(page, "container");
});

await step("markup in a reason stays text, and in a label is refused", async () => {
  await assert.rejects(cli("node", "label", "n1", `rack=${markup}`), /not a value of a label/);
  await cli("node", "label", "n1", "rack=r1");
  await open("nodes/n1");
  await press("Cordon");
  await dialog.getByLabel("Reason").fill(markup);
  await submit("Cordon");
  await staysText(card("Host"));
  await sees("rack=r1", card("Host"));
  await follow("Cluster");
  await staysText(card("Events"));
  await follow("n1", card("Nodes"));
  await press("Uncordon");
  await page.getByRole("button", { name: "Cordon", exact: true }).waitFor();
});

await step("the preview shows a blocker", async () => {
  await cli("create", "sandboxed", "--on", "n1", "--sandbox", "full", ...small);
  await press("Preview evacuation");
  await badge("blocked", card("Evacuate").getByRole("row", { name: "sandboxed" }));
  assert.ok(await page.getByRole("button", { name: "Start evacuation" }).isDisabled());
  await screenshot(page, "preview");
  await cli("destroy", "sandboxed", "--force", "--yes");
});

await step("an evacuation is paused, resumed and cancelled", async () => {
  await page.getByLabel("Bandwidth").fill("64K");
  await press("Preview evacuation");
  await press("Start evacuation");
  await badge("running", card("Evacuation").getByRole("row", { name: "cache" }));
  await screenshot(page, "evacuation");
  await follow("Cluster");
  await badge("copy", card("Moves in flight").getByRole("row", { name: "cache" }));
  await screenshot(page, "cluster");
  await follow("n1", card("Nodes"));
  await press("Pause");
  await badge("paused", card("Evacuation"));
  await press("Resume");
  await page.getByRole("button", { name: "Pause" }).waitFor();
  await press("Cancel");
  await badge("cancelled", card("Evacuation"));
  assert.equal((await show("cache")).node, "n1");
});

await step("the node is evacuated", async () => {
  await press("Preview evacuation");
  await press("Start evacuation");
  await badge("drained", heading);
  await badge("moved", card("Evacuation"));
  await screenshot(page, "drained");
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
  await screenshot(page, "migration");
});

await step("the node is restored", async () => {
  await open("nodes/n1");
  await press("Preview restore");
  await press("Start restore");
  await badge("done", card("Restore"));
  assert.equal((await show("cache")).node, "n1");
});

await step("a rebalancing plan waits for approval", async () => {
  await cli("create", "web", "--count", "4", "--on", "n1", ...small);
  await follow("Rebalancing");
  await press("Make a plan");
  const plan = page.getByRole("region", { name: /^Plan \d/ });
  await badge("advised", plan);
  const reserved = plan
    .getByRole("row", { name: /^n1 Before/ })
    .getByRole("cell")
    .last();
  const [before = 0, after = 0] = (await reserved.innerText()).match(/\d+/g)?.map(Number) ?? [];
  assert.ok(after < before, `${before}% of n1 is reserved before and ${after}% after`);
  await screenshot(page, "rebalance");
  await press("Approve");
  await badge("done", plan.locator("header"));
  await follow("Migrations");
  await badge("done", card("History").getByRole("row").nth(1));
  await screenshot(page, "migrations");
});

await step("a container is found, migrated, stopped, started and destroyed", async () => {
  await follow("Containers");
  await sees("cache", card("All containers"));
  await screenshot(page, "containers");
  await page.getByRole("searchbox").fill("WEB-3");
  await page.getByRole("link", { name: "cache" }).waitFor({ state: "detached" });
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
  await press("Destroy");
  await dialog.getByLabel("to confirm").fill("web-3");
  await submit("Destroy");
  await sees("cache", card("All containers"));
  await page.getByRole("link", { name: "web-3" }).waitFor({ state: "detached" });
});

await step("a snapshot is made, restored and deleted", async () => {
  await follow("web-4");
  await follow("Snapshots");
  await press("New snapshot");
  await dialog.getByLabel("Name").fill("before");
  await dialog.getByLabel("Description").fill(markup);
  await submit("Create");
  await staysText(card("Snapshots"));
  await screenshot(page, "snapshots");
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

await step("a viewer is offered no change", async () => {
  const viewer = await visit(browser, await cli("ui", "--role", "viewer"), faults);
  await viewer.emulateMedia({ colorScheme: "dark" });
  await viewer.getByText("Nothing is wrong").or(viewer.locator(".feed .badge").first()).waitFor();
  await screenshot(viewer, "dark");
  await viewer.getByRole("link", { name: "cache", exact: true }).click();
  await viewer.getByRole("region", { name: "Details" }).waitFor();
  assert.deepEqual(await viewer.getByRole("button").allInnerTexts(), ["Log out"]);
  await viewer.context().close();
});

await step("a lost node comes first, and is a finding", async () => {
  await follow("Cluster");
  await lab("kill", "n3", "--role", "node");
  try {
    await sees("node n3", card("Findings"));
    await card("Nodes").getByRole("article").first().getByRole("heading", { name: "n3" }).waitFor();
    await screenshot(page, "finding");
  } finally {
    await lab("start", "n3");
  }
});

await step("logging out ends the session", async () => {
  await press("Log out");
  await sees("Log in to vzcluster");
});

await browser.close();
