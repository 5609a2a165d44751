import axe from "axe-core";
import type { Page } from "playwright-core";
import { screenshot } from "./lab";

declare const window: Window & { axe?: typeof axe };

/** A width needs all rules once. Colours are all that the other scheme changes. */
const looks = [
  { width: 390, colorScheme: "dark", all: false },
  { width: 390, colorScheme: "light", all: true },
  { width: 1280, colorScheme: "dark", all: false },
  { width: 1280, colorScheme: "light", all: true },
] as const;

/** Runs in the page: what axe finds serious or critical, and what is wider than its place. */
async function examine(all: boolean): Promise<string[]> {
  await new Promise((resolve) => requestAnimationFrame(() => requestAnimationFrame(resolve))); // plots resize in the first
  const dialog = document.querySelector("dialog");
  const wide = [document.documentElement, ...document.querySelectorAll("dialog, .card, .list")]
    .filter((e) => e.scrollWidth > e.clientWidth + 1)
    .map((e) => `overflow of ${e.getAttribute("aria-label") ?? (e.className || e.tagName)}`);
  if (!window.axe) throw new Error("axe is not loaded");
  const { violations } = await window.axe.run(dialog ?? document, {
    resultTypes: ["violations"],
    ...(!all && { runOnly: ["color-contrast", "link-in-text-block"] }),
  });
  const serious = violations.filter((v) => v.impact === "serious" || v.impact === "critical");
  return [...wide, ...serious.map((v) => `${v.id}: ${v.nodes[0]?.html.slice(0, 200)} ${v.nodes[0]?.failureSummary}`)];
}

/** Checks the open dialog, or else the view, at both widths and in both schemes. */
export async function inspect(page: Page, name: string): Promise<string[]> {
  await page.locator(".loading").first().waitFor({ state: "detached" });
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const whole = (await page.getByRole("dialog").count()) === 0;
  const found: string[] = [];
  for (const { width, colorScheme, all } of looks) {
    await page.setViewportSize({ width, height: 800 });
    await page.emulateMedia({ colorScheme });
    found.push(...(await page.evaluate(examine, all)).map((fault) => `${name}, ${width} px, ${colorScheme}: ${fault}`));
    if (all) await screenshot(page, `${name}-${width}`, whole);
  }
  return found;
}
