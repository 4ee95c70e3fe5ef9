// Reads a stream with EventSource in headless Chromium, through nginx, while the Go test restarts servers. Arguments:
// the browser's path, and as JSON the origins of nginx and of one server's API.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
const urls = JSON.parse(urlsJSON);
const answers = createInterface({ input: process.stdin });
const manual = readFileSync("../../../../docs/reference/http-api.md", "utf8");
const [, reconnectingPage] = manual.match(/### Outages and proxies.*?```js\n(.*?)```/s);

/** Asks the Go test to do something. */
async function order(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

// listen runs in the page, and leaves reconnecting to the browser.
function listen([name, origin]) {
  const seen = { data: [], problems: 0, source: new EventSource(`${origin}/v1/streams/ORDERS/events`) };
  seen.source.addEventListener("message", (event) => seen.data.push(JSON.parse(event.data).data));
  seen.source.addEventListener("problem", () => seen.problems++);
  globalThis[name] = seen;
}

const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
try {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await page.goto(urls.page);

  /** Waits until a listener has an expected number of messages or has given up, and compares them. */
  const expectData = async (name, want) => {
    await page.waitForFunction(
      ([key, n]) => globalThis[key].data.length >= n || globalThis[key].source?.readyState === EventSource.CLOSED,
      [name, want.length],
    );
    assert.deepEqual(await page.evaluate((key) => globalThis[key].data, name), want);
  };

  // The stream is offline. New readers are told so and keep trying, and nginx goes on serving other requests.
  await order("store one");
  await order("stop n2");
  for (const [name, origin] of Object.entries({ proxied: urls.page, direct: urls.direct })) {
    await page.evaluate(listen, [name, origin]);
    await page.waitForFunction(
      (key) => globalThis[key].problems >= 2 || globalThis[key].source.readyState === EventSource.CLOSED,
      name,
    );
    assert.equal((await fetch(`${urls.page}/v1/publish/other`, { method: "POST" })).status, 202);
  }
  await order("check log");
  await order("start n2");
  await order("store two");
  await expectData("proxied", ["one", "two"]);
  await expectData("direct", ["one", "two"]);

  // No upstream is left, before the manual's page has had any message. The browser gives up, and the page resumes.
  await page.evaluate(() => {
    globalThis.documented = { data: [], positioned: false, givenUp: false };
    console.log = (event) => globalThis.documented.data.push(event.data);
    globalThis.EventSource = class extends EventSource {
      constructor(url) {
        super(url);
        this.addEventListener("position", () => (globalThis.documented.positioned = true));
        this.addEventListener("error", () => (globalThis.documented.givenUp ||= this.readyState === this.CLOSED));
      }
    };
  });
  await page.addScriptTag({ content: reconnectingPage });
  await page.waitForFunction(() => globalThis.documented.positioned);
  await order("stop n0");
  await order("stop n1");
  await page.waitForFunction(() => globalThis.documented.givenUp);
  await order("start n1");
  await order("store three");
  await order("start n0");
  await order("store four");
  await expectData("documented", ["three", "four"]);
  await expectData("direct", ["one", "two", "three", "four"]);
  console.log("done");
} finally {
  await browser.close();
  answers.close();
}
