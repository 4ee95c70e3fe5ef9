// Reads a stream with EventSource in headless Chromium, while the Go test restarts the server. Arguments: the browser's
// path, and as JSON the URLs of the events and of the page.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
const urls = JSON.parse(urlsJSON);
const { port } = new URL(urls.page);
const answers = createInterface({ input: process.stdin });
const site = createServer((_, response) => response.end("<!doctype html>")).listen(Number(port), "127.0.0.1");
await once(site, "listening");

/** Asks the Go test to do something. */
async function order(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

// listen runs in the page. It opens the only EventSource, and leaves reconnecting to the browser.
function listen(url) {
  const seen = { events: [], errors: 0 };
  const source = new EventSource(url);
  source.addEventListener("message", (event) => seen.events.push([event.lastEventId, JSON.parse(event.data).data]));
  source.addEventListener("error", () => seen.errors++);
  Object.assign(globalThis, { seen, source });
}

const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);

  /** Waits for the message with the given sequence, and checks that the page has seen each one up to it once. */
  const expectUpTo = async (last) => {
    await page.waitForFunction(
      (id) => globalThis.seen.events.at(-1)?.[0] === id || globalThis.source.readyState === EventSource.CLOSED,
      String(last),
    );
    const want = Array.from({ length: last }, (_, i) => [String(i + 1), `order ${i + 1}\nof tea`]);
    assert.deepEqual(await page.evaluate(() => globalThis.seen.events), want);
  };

  await order("store 3");
  await page.goto(urls.page);
  await page.evaluate(listen, urls.events);
  await expectUpTo(3);
  let stored = 3;
  for (const signal of ["TERM", "KILL"]) {
    const errors = await page.evaluate(() => globalThis.seen.errors);
    await order(`stop ${signal}`);
    await page.waitForFunction((before) => globalThis.seen.errors > before, errors);
    await order("start without-api");
    await order("store 3"); // the page cannot see these until it resumes
    await order("reload with-api");
    await expectUpTo(stored + 3);
    await order("store 2");
    stored += 5;
    await expectUpTo(stored);
  }

  await page.goto(`http://localhost:${port}/`); // an origin that is not listed
  await page.evaluate(listen, urls.events);
  await page.waitForFunction(() => globalThis.seen.errors > 0 || globalThis.seen.events.length > 0);
  assert.deepEqual(await page.evaluate(() => globalThis.seen.events), []);
  console.log("done");
} finally {
  await browser.close();
  site.close();
  answers.close();
}
