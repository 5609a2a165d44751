import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { basename, delimiter, join } from "node:path";
import { promisify } from "node:util";
import { type Browser, chromium, type Page } from "playwright-core";
import type { Container } from "../src/api";

const program =
  (name: string) =>
  async (...args: string[]) =>
    (await promisify(execFile)(name, args)).stdout.trim();

/** e2e/web has pointed both programs at its lab. */
export const cli = program("vzctl-cluster");
export const lab = program("vzlab");

export const json = async <T>(...args: string[]): Promise<T> => JSON.parse(await cli("-j", ...args));
export const show = (name: string) => json<Container>("show", name);
export const inside = (name: string, script: string) => cli("exec", name, "--", "sh", "-c", script);

/** Creates and starts a small container. */
export const guest = (name: string, ...flags: string[]) =>
  cli(
    "create",
    name,
    "--ostemplate",
    "busybox",
    "--cpus",
    "0.2",
    "--ram",
    "256M",
    "--diskspace",
    "256M",
    "--start",
    ...(flags.includes("--network") ? [] : ["--network", "default"]),
    ...flags,
  );

export const destroy = (...names: string[]) => Promise.all(names.map((name) => cli("destroy", name, "--force", "--yes")));

/** A file that e2e/web/fixtures.sh has made. */
export const scratch = (name: string) => join(process.env.SCRATCH ?? "", name);

export function launch(): Promise<Browser> {
  const executablePath = process.env.PATH?.split(delimiter)
    .map((dir) => join(dir, "chromium"))
    .find((file) => existsSync(file));
  if (!executablePath) throw new Error("no chromium in PATH: run 'make deps NEEDS=browser'");
  return chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
}

/** Opens a link in a new profile. Errors of the page's scripts, and requests to other hosts, go to faults. */
export async function visit(browser: Browser, link: string, faults: string[]): Promise<Page> {
  const profile = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 800 }, locale: "en-GB" });
  const page = await profile.newPage();
  page.setDefaultTimeout(Number(process.env.VZ_PATIENCE ?? 90) * 1000);
  page.on("pageerror", (e) => faults.push(e.message));
  page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && faults.push(m.text()));
  page.on("request", (r) => new URL(r.url()).host !== new URL(link).host && faults.push(`request to ${r.url()}`));
  const assets = process.env.VZ_ASSETS;
  if (assets) await page.route("**/assets/*", (route) => route.fulfill({ path: join(assets, basename(route.request().url())) }));
  await page.goto(link);
  return page;
}

export async function screenshot(page: Page, name: string, fullPage = true) {
  const dir = process.env.VZ_SCREENSHOTS;
  if (dir) await page.screenshot({ path: join(dir, `${name}.png`), fullPage });
}
