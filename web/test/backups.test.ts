import assert from "node:assert/strict";
import { rm, writeFile } from "node:fs/promises";
import { cli, destroy, guest, inside, scratch, show } from "./lab";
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
  noMarkup,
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

const stored = card("In repositories");

await guest("wiki", "--ipadd", "10.77.3.1/16");
await inside("wiki", "echo monday >/page");

await step("a backup is made, and restored over its container", async () => {
  await menu("Containers");
  await follow("wiki");
  await follow("Backups");
  await order("Back up now", stored, { Repository: "offsite" }, "Back up");
  await sees("wiki was backed up to offsite", notices);
  await inside("wiki", "echo tuesday >/page");
  await press("Restore", row("offsite", stored));
  await fill({ How: "Replace the files of wiki", "is lost": true });
  await submit("Restore");
  await sees("wiki was restored", notices);
  await badge("running");
  assert.equal(await inside("wiki", "cat /page"), "monday");
});

await step("it is restored as a copy, with an address of its own", async () => {
  await menu("Backups");
  await press("Restore", row("wiki", stored));
  await fill({ Name: "wiki-copy", Addresses: "10.77.3.2/16", "Start it": true });
  await look("dialog-restore-as-copy");
  await submit("Restore");
  await sees("wiki-copy was restored", notices);
  assert.equal(await inside("wiki-copy", "cat /page; hostname"), "monday\nwiki-copy");
  assert.deepEqual((await show("wiki-copy")).spec.net.addresses, ["10.77.3.2/16"]);
});

await step("the backup of a privileged container needs a grant", async () => {
  await guest("trusted", "--privileged");
  await cli("backup", "trusted", "--repository", "offsite");
  await menu("Containers");
  await menu("Backups");
  await press("Restore", row("trusted", stored));
  await fill({ Name: "trusted-copy" });
  await press("Restore", dialog);
  await sees("its root is the node's root", dialog);
  await assert.rejects(show("trusted-copy"));
  await fill({ "Grant privileged": true });
  await submit("Restore");
  await sees("trusted-copy was restored", notices);
  assert.ok((await show("trusted-copy")).spec.privileged);
  await destroy("trusted", "trusted-copy");
});

await step("a backup is downloaded, and the file is restored", async () => {
  await inside("wiki", "echo wednesday >/page");
  await open("containers/wiki/backups");
  await sees(/^wiki$/, heading);
  const [download] = await Promise.all([page.waitForEvent("download"), order("Download", stored)]);
  assert.match(download.suggestedFilename(), /^wiki-.*\.tar\.zst$/);
  await menu("Backups");
  await press("Restore a file");
  await field("Backup file").setInputFiles({ name: "broken.tar", mimeType: "application/x-tar", buffer: Buffer.from(markup) });
  await press("Restore", dialog);
  await dialog.getByRole("alert").waitFor();
  await field("Backup file").setInputFiles(await download.path());
  await fill({ Name: "wiki-file", Addresses: "none", "Start it": true });
  await send("Restore");
  await sees("was created, and is running", dialog);
  await follow("wiki-file", dialog);
  assert.equal(await inside("wiki-file", "cat /page"), "wednesday");
});

await step("schedules and policies are set and removed", async () => {
  await open("containers/wiki/backups");
  await sees(/^wiki$/, heading);
  await press("Set schedule");
  await refusesMarkup("Save", "Schedule", "Daily");
  await fill({ Schedule: "30 2 29 2 *", Daily: "7", "Paths to leave out": markup });
  await submit("Save");
  await staysText(card("Schedule"));
  await look("container-backups");
  const { backups } = await show("wiki");
  assert.deepEqual([backups?.schedule, backups?.keep], ["30 2 29 2 *", { daily: 7 }]);
  await order("Stop backups", card("Schedule"));
  await sees("left out of the policies");
  await order("Follow the policies", card("Schedule"), {}, "Remove");
  assert.ok(!(await show("wiki")).backups?.skipped);

  await menu("Backups");
  await order("New policy", card("Policies"), { Pool: "db", Weekly: "4", "Paths to leave out": markup }, "Save");
  await staysText(card("Policies"));
  await order("Edit", row("pool db"), { Schedule: "@hourly" }, "Save");
  await row(/pool db offsite @hourly 4 weekly/).waitFor();
  await look("backups");
  await order("Remove", row("pool db"));
  await sees("There is no policy");
});

await step("a locked container says why, and its backup is cancelled there or among the jobs", async () => {
  await writeFile(scratch("hold"), "");
  try {
    await menu("Containers");
    for (const name of ["wiki", "wiki-copy"]) await page.getByLabel(`Select ${name}`, { exact: true }).check();
    await press("Back up");
    await send("Back up");
    await row("wiki running", dialog).waitFor();
    await press("Close", dialog);
    for (const name of ["wiki", "wiki-copy"]) await badge("backup", row(new RegExp(`${name} \\d`)));

    await press("Stop");
    await press("Stop", dialog);
    await sees("its backup is under way", dialog);
    await follow("Open its page", row("wiki failed", dialog));

    await sees("wiki is locked while its backup runs");
    await Promise.all([badge("running"), badge("backup")]);
    assert.ok(await button("Migrate").isDisabled());
    await page.getByRole("img", { name: /^Memory: [1-9]/ }).waitFor();
    await look("locked");
    await order("Cancel", page.locator(".banner"), {}, "Cancel the job");
    await sees("it was cancelled");

    await menu("Jobs");
    await row("backup of wiki-copy to offsite").waitFor();
    await look("jobs");
    await order("Cancel", row("wiki-copy"), {}, "Cancel the job");
    await gone(row("wiki-copy"));
    await page.getByLabel("Also those that have ended").check();
    await row(/wiki-copy .* cancelled/).waitFor();
    assert.match((await show("wiki-copy")).task?.error ?? "", /cancelled/);
  } finally {
    await rm(scratch("hold"));
  }
});

await step("a Proxmox container is imported, after a dry run", async () => {
  await menu("Containers");
  await press("Import");
  await field("Archive").setInputFiles(scratch("vzdump-lxc-701-2026_01_01-00_00_00.tar.zst"));
  await dialog.getByText("More options").click();
  await refusesMarkup("Dry run", "Name", "Networks for bridges");
  await field("Further interfaces").fill('{"name": "eth1", "network": "nowhere"}');
  await press("Dry run", dialog);
  await dialog.getByRole("alert").getByText("nowhere").waitFor();
  await field("Further interfaces").fill("");
  await send("Dry run");
  await sees("Nothing was changed", dialog);
  await row(/hookscript .*<img src=x/, dialog).waitFor();
  await noMarkup();
  await look("dialog-import-dry-run");
  await assert.rejects(cli("show", "moved"));
  await press("Import", dialog);
  await sees("was created, and is running", dialog);
  await look("dialog-import-report");
  await follow("moved", dialog);
  await badge("running");
  assert.equal(await inside("701", "cat /origin"), "from Proxmox");
});

await step("an archive is privileged only when that is granted", async () => {
  await destroy("moved");
  await menu("Containers");
  await press("Import");
  await field("Archive").setInputFiles(scratch("vzdump-lxc-701-2026_01_01-00_00_00.tar.zst"));
  await dialog.getByText("More options").click();
  await field("Configuration file").fill("hostname: moved\nmemory: 64\nrootfs: local:1,size=1G");
  await press("Import", dialog);
  await sees("its root is the node's root", dialog);
  await assert.rejects(cli("show", "moved"));
  await field("Grant privileged").check();
  await press("Import", dialog);
  await sees("was created, and is running", dialog);
  assert.equal((await show("moved")).spec.privileged, true);
});

await destroy("wiki", "wiki-copy", "wiki-file", "moved");
await finish();
