// Uses the page of examples/shop in headless Chromium as two customers, while the Go test restarts the servers.
// Arguments: the browser's path, and as JSON the URL of the page.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
const urls = JSON.parse(urlsJSON);
const answers = createInterface({ input: process.stdin });
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
const prices = { tea: "4.50", coffee: "7.00", cocoa: "5.20" };
let orders = 0;

/** Asks the Go test to do something. */
async function ask(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

async function signUp(name) {
  const page = await browser.newPage({ viewport: { width: 560, height: 440 } }); // with cookies of its own
  page.setDefaultTimeout(120_000);
  await page.addInitScript(() => delete Crypto.prototype.randomUUID); // as under a host name without TLS
  await page.goto(urls.page);
  await page.getByLabel("Your name").fill(name);
  await page.getByRole("button", { name: "Sign up" }).click();
  await status(page, "Connected");
  return { page, results: [] };
}

const status = (page, text) => page.getByRole("status").getByText(text, { exact: true }).waitFor();

async function click(customer, item) {
  orders++;
  customer.results.unshift(`Order ${orders}: ${item}, paid €${prices[item]}`);
  await customer.page.getByRole("button", { name: `Order ${item}` }).click();
}

/** Checks that a page shows each of its own results once, and no others. */
async function expectResults({ page, results }) {
  await page.getByText(results[0]).waitFor();
  assert.deepEqual(await page.getByRole("listitem").allTextContents(), results);
}

async function buy(customer, item) {
  await click(customer, item);
  await expectResults(customer);
}

try {
  const ann = await signUp("Ann");
  const bob = await signUp("Bob");
  await buy(ann, "tea");
  await buy(bob, "coffee");

  for (const server of ["n0", "n1", "n2"]) {
    await ask(`stop ${server}`);
    await ask(`start ${server}`);
    await buy(ann, "cocoa");
    await buy(bob, "tea");
  }

  // Behind nginx, the browser's next attempt gets 502 and gives up, so the page itself has to reconnect.
  const refused = Promise.race([
    ann.page.waitForResponse((response) => response.url().includes("/events") && response.status() === 502),
    ann.page.waitForEvent("requestfailed", (request) => request.url().includes("/events")),
  ]);
  await ask("stop all");
  await status(ann.page, "Reconnecting");
  await refused;
  await ask("start all");
  await buy(ann, "coffee");
  await buy(bob, "cocoa");

  await ann.page.reload();
  await expectResults(ann);
  const screenshots = process.env.TRELLIS_SCREENSHOTS;
  if (screenshots) await ann.page.screenshot({ path: `${screenshots}/shop.png` });

  await ask("remove Ann");
  await ann.page.getByLabel("Your name").waitFor();
  await buy(bob, "tea");
  console.log("done");
} finally {
  await browser.close();
  answers.close();
}
