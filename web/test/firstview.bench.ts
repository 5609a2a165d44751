// Counts the bytes that Chromium receives for the first view, with an empty cache. e2e/bench/web runs it.
import { cli, launch, screenshot, visit } from "./lab";

const goal = 1e6;
const browser = await launch();
const link = await cli("ui");
const page = await visit(browser, "about:blank", []);
const got = { page: 0, data: 0, wire: 0 };
const isData = new Set<string>();
const devtools = await page.context().newCDPSession(page);
await devtools.send("Network.enable");
devtools.on("Network.requestWillBeSent", (e) => e.request.url.includes("/v1/") && isData.add(e.requestId));
devtools.on("Network.dataReceived", (e) => {
  got[isData.has(e.requestId) ? "data" : "page"] += e.dataLength;
});
devtools.on("Network.loadingFinished", (e) => {
  got.wire += e.encodedDataLength;
});

const began = performance.now();
await page.goto(link);
await page.getByRole("article").first().waitFor();
await page.getByRole("region", { name: "Findings" }).getByText("Loading").waitFor({ state: "detached" });
await page.getByRole("region", { name: "Events" }).getByRole("listitem").first().waitFor();
const [first, took] = [{ ...got }, performance.now() - began];
console.log((await page.locator(".stat").allInnerTexts()).slice(0, 2).join("; ").replace(/\s+/g, " "));
await screenshot(page, "large");

const lists = await page.evaluate(async () => {
  let size = 0;
  for (const list of ["nodes", "containers"]) {
    let token = "";
    do {
      const answer = await fetch(`/v1/${list}?page_size=1000&page_token=${token}`);
      if (!answer.ok) throw new Error(await answer.text());
      const text = await answer.text();
      size += text.length;
      token = JSON.parse(text).next_page_token;
    } while (token);
  }
  return size;
});
await browser.close();

const kB = (n: number) => `${Math.round(n / 1000)} kB`;
const total = first.page + first.data;
console.log(`first view: ${kB(first.data)} of data and ${kB(first.page)} of page, ${kB(first.wire)} compressed, in ${Math.round(took)} ms`);
console.log(`full lists of nodes and containers: ${kB(lists)}; the first view's data is ${(first.data / lists).toFixed(4)} of that`);
console.log(`goal of less than ${kB(goal)} in all: ${total < goal ? "met" : "MISSED"}`);
