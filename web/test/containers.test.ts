import assert from "node:assert/strict";
import { destroy, guest, inside, show } from "./lab";
import {
  badge,
  button,
  card,
  dialog,
  field,
  fill,
  finish,
  follow,
  gone,
  heading,
  look,
  markup,
  menu,
  notices,
  open,
  order,
  page,
  press,
  refusesMarkup,
  row,
  sees,
  send,
  staysText,
  step,
  submit,
} from "./session";

const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAABAgMEBQYHCAkKCwwNDg8QERITFBUWFxgZGhscHR4f";
const password = () => inside("app", "grep ^root: /etc/shadow | cut -d: -f2");

await step("a new container takes a password and a key", async () => {
  await menu("Containers");
  await press("New container");
  await dialog.getByText("More options").click();
  await fill({
    Name: "app",
    Template: "busybox",
    CPUs: "0.2",
    Memory: "128M",
    Disk: "256M",
    Node: "n1",
    Network: "default",
    Layout: "dir",
    Tags: "shop",
  });
  await refusesMarkup("Create", "Name", "Tags", "Addresses", "SSH public keys");
  await fill({ "Root password": markup, "SSH public keys": "-----BEGIN OPENSSH PRIVATE KEY-----" });
  await press("Create", dialog);
  await sees("That is a private key", dialog);
  await fill({ "SSH public keys": `${key} first` });
  await submit("Create");
  await sees("app was created on n1", notices);
  assert.equal(await inside("app", "cat /root/.ssh/authorized_keys"), `${key} first`);
  const first = await password();
  assert.ok(first.length > 12, first);
  await follow("Settings");
  await order("Set login", card("General"), { "Root password": "another" });
  assert.notEqual(await password(), first);
});

await step("its name, tags, addresses and rules are edited", async () => {
  await open("containers/app/settings");
  await press("Edit", card("General"));
  await refusesMarkup("Save", "Name", "Host name");
  await fill({ Tags: "shop, prod", Description: markup });
  await submit("Save");
  await staysText(card("General"));
  await order("Edit", card("Networking"), { Addresses: "10.77.2.1/16" }, "Save");
  assert.match(await inside("app", "ip address"), /10\.77\.2\.1/);
  await press("Edit", card("Placement"));
  await refusesMarkup("Save", "Pool", "Constraints", "Spread groups");
  await fill({ Constraints: "rack!=r9" });
  await submit("Save");
  await look("settings");
  await follow("Summary");
  await sees("rack!=r9", card("Details"));
  await staysText(card("Details"));
  await guest("old-name", "--tag", "shop");
  const { ctid } = await show("old-name");
  await open(`containers/${ctid}/settings`);
  await sees("old-name", heading);
  await order("Edit", card("General"), { Name: "db" }, "Save");
  await sees(/^db$/, heading);
  assert.deepEqual([(await show("db")).ctid, (await show("app")).spec.tags], [ctid, ["shop", "prod"]]);
});

await step("it is restarted and cloned", async () => {
  await open("containers/app");
  await inside("app", "echo original >/mark");
  const started = () => inside("app", "cut -d' ' -f22 /proc/1/stat; readlink /proc/1/ns/pid");
  const before = await started();
  await order("Restart", heading, { Kill: true });
  assert.notEqual(await started(), before);
  await order("Clone", heading, { Name: "twin", "Start it": true });
  await sees("twin runs", notices);
  assert.equal(await inside("twin", "cat /mark; hostname"), "original\ntwin");
});

await step("a volume is added, resized, detached and deleted", async () => {
  await open("containers/twin/volumes");
  await press("New volume");
  await fill({ Name: "data", "Mount point": "/data", Size: "32M" });
  await refusesMarkup("Add", "Name", "Mount point", "Size");
  await submit("Add");
  await inside("twin", "grep -q ' /data ' /proc/mounts");
  await order("Edit", row("data"), { Size: "64M" }, "Save");
  assert.equal((await show("twin")).spec.volumes?.[0]?.size, 64 << 20);
  await button("Detach").click({ force: true });
  await sees("Stop twin first", notices);
  await look("container-volumes");
  await order("Stop", heading, { Kill: true });
  await menu("Volumes");
  await order("Detach", row("twin"));
  await row(/twin .* detached/).waitFor();
  await look("volumes");
  await order("Delete", row("twin"), { "Type data to confirm": "data" });
  assert.equal((await show("twin")).spec.volumes, undefined);
});

await step("Migrate shows the blockers, and then the estimate, before it can be sent", async () => {
  await guest("boxed", "--sandbox", "full");
  await open("containers/boxed");
  await sees("boxed", heading);
  await press("Migrate");
  await sees("cannot migrate live", card("Forecast"));
  assert.ok(await button("Migrate", dialog).isDisabled());
  assert.doesNotMatch(await card("Forecast").innerText(), /--mode|none/);
  await look("dialog-migrate-blocked");
  await fill({ Mode: "restart" });
  await sees("its shutdown and boot", card("Forecast"));
  await open("containers/app");
  await sees("app", heading);
  await press("Migrate");
  await fill({ "To node": "n2" });
  await sees(/^about \d/, card("Forecast"));
  await sees(/^n2$/, card("Forecast"));
  await submit("Migrate");
  await badge("done");
  assert.equal((await show("app")).node, "n2");
  await destroy("boxed");
});

await step("the list is filtered and sorted, and the selected containers are stopped, migrated and started", async () => {
  await menu("Containers");
  await page.getByRole("searchbox").fill("shop");
  await press("Name");
  await press("Name");
  await row("twin").waitFor();
  assert.deepEqual(await page.locator("td[data-label=Name] a").allInnerTexts(), ["twin", "db", "app"]);
  await page.getByLabel("Select the rows of this page").check();
  await page.getByLabel("Select db").uncheck();
  await look("containers");
  const bulk = async (label: string, values: Record<string, string | boolean>) => {
    await press(label);
    await fill(values);
    await send(label);
    for (const name of ["app", "twin"]) await row(`${name} done`, dialog).waitFor();
    await look("dialog-bulk-report");
    await press("Close", dialog);
  };
  await bulk("Stop", { Kill: true });
  await bulk("Migrate", { "To node": "n3" });
  for (const name of ["app", "twin"]) await row(new RegExp(`${name} .* stopped n3`)).waitFor();
  await bulk("Start", {});
  await bulk("Migrate", { "To node": "n3" }); // where they are
  await bulk("Restart", { Kill: true });
  const states = await Promise.all(["app", "twin"].map(async (name) => `${(await show(name)).state} ${(await show(name)).node}`));
  assert.deepEqual(states, ["running n3", "running n3"]);
});

await step("sorting covers the pages that were not loaded", async () => {
  const model = await show("db");
  const all = Array.from({ length: 1500 }, (_, i) => ({ ...model, ctid: String(1000 + i), name: `${"x".repeat(58)}${i}` }));
  await page.route("**/v1/containers?*", (route) => {
    const query = new URL(route.request().url()).searchParams;
    const [from, size] = [Number(query.get("page_token")), Number(query.get("page_size"))];
    return route.fulfill({
      json: { containers: all.slice(from, from + size), next_page_token: from + size < all.length ? String(from + size) : "" },
    });
  });
  await page.reload();
  await sees("1 to 50 of more than 100");
  await press("Name");
  await press("Name");
  await sees("1 to 50 of 1500");
  assert.match(await page.locator("td[data-label=Name] a").first().innerText(), /x1499$/);
  await page.getByRole("button", { name: "Next" }).click();
  await sees("51 to 100 of 1500");
  all.length = 3;
  await gone(button("Next"));
  await look("long-names");
  await page.unroute("**/v1/containers?*");
});

await step("a container is found and stopped by the keyboard alone, on a phone's screen", async () => {
  await open("");
  await page.setViewportSize({ width: 390, height: 800 });
  await page.reload();
  await sees("Nodes online");
  const focused = page.locator(":focus");
  const reach = async (name: string) => {
    for (let presses = 0; presses < 60; presses++) {
      await page.keyboard.press("Tab");
      if (await page.evaluate((name) => [document.activeElement?.ariaLabel, document.activeElement?.textContent].includes(name), name))
        return;
    }
    assert.fail(`Tab does not lead to ${name}`);
  };
  const activate = (name: string) => reach(name).then(() => page.keyboard.press("Enter"));
  await activate("Menu");
  await look("menu");
  await page.setViewportSize({ width: 390, height: 800 });
  await activate("Containers");
  await row("twin").waitFor();
  await reach("Search containers");
  await page.keyboard.type("twin");
  await gone(row("app"));
  await row("twin").waitFor();
  await activate("twin");
  await badge("running");
  await activate("Stop");
  await dialog.locator(":focus").waitFor();
  await page.keyboard.press("Escape");
  await gone(dialog);
  assert.equal(await focused.innerText(), "Stop");
  await page.keyboard.press("Enter");
  await dialog.locator(":focus").waitFor();
  await page.keyboard.press("Space");
  assert.ok(await field("Kill it without a shutdown").isChecked());
  await activate("Stop");
  await gone(dialog);
  assert.equal(await focused.innerText(), "Stop");
  assert.equal((await show("twin")).state, "stopped");
});

await destroy("app", "db", "twin");
await finish();
