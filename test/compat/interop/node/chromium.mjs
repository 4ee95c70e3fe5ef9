// Starts headless Chromium for a script that runConsoleScript runs, and talks to that Go test.
// The script's arguments: the browser's path, and as JSON the URL of the page.
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
const answers = createInterface({ input: process.stdin });
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });

/** How many milliseconds to wait for something that is bound to happen. */
export const patience = 120_000;

/** Asks the Go test to do something. */
export async function ask(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

/** Opens the page, with cookies of its own. */
export async function open(viewport) {
  const page = await browser.newPage({ viewport });
  page.setDefaultTimeout(patience);
  await page.addInitScript(() => delete Crypto.prototype.randomUUID); // as under a host name without TLS
  await page.goto(JSON.parse(urlsJSON).page);
  return page;
}

export async function close() {
  await browser.close();
  answers.close();
}
