// From a dead node to running containers. It ends with a node and a master removed, so it runs last.
import assert from "node:assert/strict";
import type { Schema } from "../src/api";
import { cli, guest, inside, json, lab, show } from "./lab";
import {
  badge,
  button,
  card,
  dialog,
  fill,
  finish,
  follow,
  gone,
  heading,
  look,
  menu,
  notices,
  open,
  order,
  origin,
  page,
  press,
  row,
  sees,
  send,
  step,
  submit,
} from "./session";

const texts = new Set(["text", "do", "detail", "reason", "remedy", "error", "problem", "warning", "unfenced", "no_target"]);

let garble: ((key: string, value: unknown) => unknown) | undefined;

// It stays: Playwright can lose a route that is added just after one with a request in flight was removed.
await page.route(/\/v1\/(?!events)/, async (route) => {
  if (!garble) return route.fallback();
  const response = await route.fetch();
  await route.fulfill({ response, body: JSON.stringify(await response.json(), garble) });
});

/** Runs with every message of the masters replaced. */
async function withNonsense(run: () => Promise<void>, edit = (_key: string, value: unknown) => value) {
  garble = (key, value) => {
    if (key === "warnings" && Array.isArray(value)) return value.map(() => "lorem ipsum");
    return texts.has(key) && typeof value === "string" && value ? "lorem ipsum" : edit(key, value);
  };
  try {
    await page.reload();
    await run();
  } finally {
    garble = undefined;
  }
}

const outage = card("Node n3 is offline");
const replica = ["--replica", "n2", "--replica-interval", "2s"];

await step("only the masters' code makes a node safe to power off", async () => {
  await cli("evacuate", "n1");
  await open("nodes/n1");
  const verdicts = {
    "no-fixed-gateway": "safe to power off",
    "fixed-gateway": "still the containers' gateway",
    later: "do not power it off",
  };
  for (const [code, verdict] of Object.entries(verdicts)) {
    const check = async () => {
      for (let polls = 0; polls < 2; polls++) await page.waitForResponse("**/v1/nodes/n1/maintenance");
      await sees(verdict, page.locator(".banner"));
    };
    await withNonsense(check, (_, value) => (value === "no-fixed-gateway" ? code : value));
  }
  await cli("restore", "n1", "--skip");
});

await step("a migration takes one line of the events, and a container one of a phone's list", async () => {
  await guest("cache", "--on", "n1");
  await guest("shop", "--on", "n3", ...replica);
  await guest("queue", "--on", "n3", ...replica);
  await guest("db", "--on", "n3", ...replica, "--ha", "yes", "--max-data-loss", "5m");
  await guest("blog", "--on", "n1", "--replica", "n3", "--replica-interval", "2s");
  await guest("notes", "--on", "n3");
  for (const name of ["shop", "notes"]) await inside(name, "echo kept >/letter; sync");
  await cli("backup", "notes", "--repository", "offsite");
  await menu("Cluster");
  const { id } = JSON.parse(await cli("-j", "migrate", "cache", "--to", "n3"));
  const lines = card("Events")
    .getByRole("listitem")
    .filter({ has: page.getByRole("link", { name: `migration ${id}`, exact: true }) });
  await sees("done", lines);
  assert.equal(await lines.count(), 1);
  await menu("Containers");
  await look("containers-brief");
  await page.setViewportSize({ width: 390, height: 800 });
  assert.ok(((await row("shop").boundingBox())?.height ?? 99) < 50);
  await page.setViewportSize({ width: 1280, height: 800 });
});

await step("high availability is on only while it would work", async () => {
  await open("containers/db");
  await sees(/^on$/, card("Details"));
  await cli("ha", "disarm");
  await badge("would not fail over", card("Details"));
});

await step("the page says first which node is dead, since when, and what is down", async () => {
  await menu("Cluster");
  await lab("poweroff", "n3");
  await sees("5 containers are down", outage);
  assert.equal(await page.getByRole("main").getByRole("region").first().getAttribute("aria-label"), "Node n3 is offline");
  await sees(/has not reported since .*\d:\d\d/, outage);
  await sees(/db: .*failover is disarmed/, outage);
  await sees(/shop: .*no high availability/, outage);
  assert.equal(await card("Findings").locator(".badge:visible", { hasText: "problem" }).count(), 1);
  await look("outage");
  await card("Findings").getByText("caused by this").click();
  await sees(/blog: its replica on n3/, card("Findings"));
  await follow("db", outage);
  await sees("its node n3 is offline", card("Findings"));
  await look("outage-container");
  await follow("n3");
  await outage.waitFor();
  assert.equal(await button("New container").count(), 0);
  await look("outage-node");
  await press("Recover", outage);
  await row(/cache Stays down/, dialog).waitFor();
  await look("dialog-recover-the-containers-of-n3");
  await press("Close", dialog);
});

await step("whatever the texts say, a container fails over and the node is recovered", () =>
  withNonsense(async () => {
    await menu("Cluster");
    await sees("queue: lorem ipsum", outage);
    await follow("queue", outage);
    await order("Fail over", page.locator(".banner"), { "The host is off": true });
    await sees("queue is running on n2", notices);
    await menu("Cluster");
    await follow("Recover the node", card("Findings"));
    await press("Recover", outage);
    await row(/shop To n2, from its replica/, dialog).waitFor();
    await row(/notes To n\d, from its backup/, dialog).waitFor();
    await press("Recover", dialog);
    assert.equal(await dialog.locator("input:invalid").count(), 1);
    assert.equal((await show("shop")).node, "n3");
    await fill({ "The host is off": true });
    await send("Recover");
    for (const result of ["shop done", "db done", "notes done", "cache failed"]) await row(result, dialog).waitFor();
    await look("dialog-recovered");
    await press("Close", dialog);
    for (const name of ["shop", "notes"]) assert.equal(await inside(name, "cat /letter"), "kept");
    await sees("1 container is down", outage);
  }),
);

await step("the node is removed, and forgets a container only by force", async () => {
  await press("Remove", heading);
  await fill({ "Type n3 to confirm": "n3" });
  await send("Remove");
  await sees("cache", dialog.getByRole("alert"));
  await fill({ Force: true });
  await send("Remove");
  await sees(/n3 was removed.*forgotten/, notices);
  await menu("Cluster");
  await sees("2 of 2");
  await gone(outage);
  await look("outage-over");
});

await step("the leader is changed, and a master is removed", async () => {
  await menu("Masters");
  const masters = () => json<Schema["MasterInfo"][]>("master", "list");
  const leader = async () => (await masters()).find((m) => m.leader)?.id;
  const was = await leader();
  await order("Change the leader", heading);
  await row(new RegExp(`${was} follower`)).waitFor();
  assert.notEqual(await leader(), was);
  await look("masters");
  const spare = (await masters()).find((m) => !m.leader && m.state?.url !== origin)?.id ?? "";
  await press("Remove", row(spare));
  await fill({ [`Type ${spare} to confirm`]: spare });
  await press("Remove", dialog);
  await sees("or use “force”", dialog);
  await fill({ Force: true });
  await submit("Remove");
  assert.equal((await masters()).length, 2);
});

await finish();
