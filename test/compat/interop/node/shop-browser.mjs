// Opens the page of examples/shop in headless Chromium, for the scripts that test it.
// Their arguments: the browser's path, and as JSON the URL of the page.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
const urls = JSON.parse(urlsJSON);
const answers = createInterface({ input: process.stdin });
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
const prices = { tea: "4.50", coffee: "7.00", cocoa: "5.20" };

export const items = Object.keys(prices);

/** How many milliseconds to wait for something that is bound to happen. */
export const patience = 120_000;

/** Asks the Go test to do something. */
export async function ask(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

/** Returns the page of a new customer, which has cookies of its own. */
export async function signUp(name) {
  const page = await browser.newPage({ viewport: { width: 640, height: 500 } });
  page.setDefaultTimeout(patience);
  await page.addInitScript(() => delete Crypto.prototype.randomUUID); // as under a host name without TLS
  await page.goto(urls.page);
  await page.getByLabel("Your name").fill(name);
  await page.getByRole("button", { name: "Sign up" }).click();
  await status(page, "Connected");
  return page;
}

export const status = (page, text) => page.getByRole("status").getByText(text, { exact: true }).waitFor();

/** Returns the line that a page shows for an order. */
export const resultOf = (order, item, region) => `Order ${order} ${item} ${region} paid €${prices[item]}`;

/** Returns the lines of a page, the latest first. */
export const shownResults = (page) =>
  page.evaluate(() => [...document.querySelectorAll("#results li")].map((line) => line.textContent.trim()));

export async function close() {
  await browser.close();
  answers.close();
}
