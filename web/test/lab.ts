import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { promisify } from "node:util";
import { type Browser, chromium, type Page } from "playwright-core";

const program =
  (name: string) =>
  async (...args: string[]) =>
    (await promisify(execFile)(name, args)).stdout.trim();

/** e2e/web has pointed both programs at its lab. */
export const cli = program("vzctl-cluster");
export const lab = program("vzlab");

export const show = async (name: string) => JSON.parse(await cli("-j", "show", name));

export function launch(): Promise<Browser> {
  const executablePath = process.env.PATH?.split(delimiter)
    .map((dir) => join(dir, "chromium"))
    .find((file) => existsSync(file));
  if (!executablePath) throw new Error("no chromium in PATH: run 'make deps'");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** Opens a link in a new profile. Errors of the page's scripts, and requests to other hosts, go to faults. */
export async function visit(browser: Browser, link: string, faults: string[]): Promise<Page> {
  const profile = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 800 }, locale: "en-GB" });
  const page = await profile.newPage();
  page.setDefaultTimeout(90_000);
  page.on("pageerror", (e) => faults.push(e.message));
  page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && faults.push(m.text()));
  page.on("request", (r) => new URL(r.url()).host !== new URL(link).host && faults.push(`request to ${r.url()}`));
  await page.goto(link);
  return page;
}

export async function screenshot(page: Page, name: string) {
  const dir = process.env.VZ_SCREENSHOTS;
  if (dir) await page.screenshot({ path: join(dir, `${name}.png`), fullPage: true });
}
