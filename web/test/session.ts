// An admin's browser, and the verbs of the tests. Each file of tests has its own.
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Locator } from "playwright-core";
import { inspect } from "./inspect";
import { cli, launch, screenshot, visit } from "./lab";

export const markup = `<img src=x onerror="document.title='broken'"><u>text</u>`;

export const faults: string[] = [];
export const browser = await launch();
export const link = await cli("ui");
export const origin = new URL(link).origin;
export const page = await visit(browser, link, faults);
await page.getByRole("heading", { name: "Cluster" }).waitFor();

const main = page.getByRole("main");
export const dialog = page.getByRole("dialog");
export const heading = page.locator(".heading");
export const notices = page.getByRole("complementary", { name: "Notices" });
export const card = (name: string) => page.getByRole("region", { name, exact: true });
export const row = (name: string | RegExp, within = main) => within.getByRole("row", { name }).first();
export const button = (name: string, within = main) => within.getByRole("button", { name, exact: true });
export const field = (label: string, within = dialog) => within.getByLabel(label, { exact: true });

/** The old view is gone by the next frame, and may have had buttons of the same names. */
const nextFrame = () => page.evaluate(() => new Promise(requestAnimationFrame));

export const open = (path: string) => page.goto(`${origin}/#/${path}`).then(nextFrame);
export const menu = (name: string) => follow(name, page.getByRole("navigation", { name: "Main" }));
export const press = (name: string, within = main) => button(name, within).click();
export const follow = (name: string, within = main) => within.getByRole("link", { name, exact: true }).first().click().then(nextFrame);
export const sees = (text: string | RegExp, within = main) => within.getByText(text).first().waitFor();
export const gone = (what: Locator) => what.waitFor({ state: "detached" });
export const badge = (state: string, within = heading) => within.locator(".badge").getByText(state, { exact: true }).first().waitFor();

/** Fills fields by their labels: a text, an option's value or text, or whether a box is ticked. */
export async function fill(values: Record<string, string | boolean>, within = dialog) {
  for (const [label, value] of Object.entries(values)) {
    if (typeof value === "boolean") await within.getByRole("checkbox", { name: label }).setChecked(value);
    else if (await field(label, within).evaluate((e) => e.tagName === "SELECT")) await field(label, within).selectOption(value);
    else await field(label, within).fill(value);
  }
}

const inspected = new Set<string>();
const flaws: string[] = [];

/** Checks accessibility and widths, once for each name. */
export async function look(name: string) {
  if (inspected.has(name)) return;
  inspected.add(name);
  flaws.push(...(await inspect(page, name)));
}

/** Sends the dialog's form, after a look at it. */
export async function send(name: string) {
  const title = (await dialog.getAttribute("aria-label")) ?? "";
  await look(
    `dialog-${title
      .toLowerCase()
      .replace(/ from .*/, "")
      .replace(/\W+/g, "-")}`,
  );
  await press(name, dialog);
}

export async function submit(name: string) {
  await send(name);
  const refusal = dialog.getByRole("alert");
  await page.locator("body:not(:has(dialog)), dialog [role=alert]").waitFor();
  assert.deepEqual(await refusal.allInnerTexts(), []);
}

/** Opens a dialog, fills it and submits it. */
export async function order(label: string, within: Locator, values: Record<string, string | boolean> = {}, confirm = label) {
  await press(label, within);
  await fill(values);
  await submit(confirm);
}

export async function noMarkup() {
  assert.equal(await page.locator("img:not(.brand img), u").count(), 0);
  assert.match(await page.title(), /vzcluster$/);
}

export async function staysText(within = main) {
  await sees(markup, within);
  await noMarkup();
}

/** Types markup into each text field of the dialog in turn. The form must refuse it, and the refusal must stay text. */
export async function refusesMarkup(submit: string, ...labels: string[]) {
  for (const label of labels) {
    const was = await field(label).inputValue();
    await field(label).fill(markup);
    await press(submit, dialog);
    await dialog.locator(".result:focus").getByRole("alert").waitFor();
    await noMarkup();
    await field(label).fill(was);
  }
}

export const step = (name: string, run: () => Promise<void>) =>
  test(name, async () => {
    try {
      await run();
      assert.deepEqual(faults.splice(0), []);
    } catch (e) {
      await screenshot(page, `failure-${name.replace(/\W+/g, "-")}`);
      console.log(await page.locator("main, .notices").allInnerTexts(), faults.splice(0));
      await page.reload(); // for the steps that follow
      throw e;
    }
  });

export async function finish() {
  await test(`${inspected.size} views and dialogs are accessible, and fit both widths`, () => assert.deepEqual(flaws, []));
  await browser.close();
}
