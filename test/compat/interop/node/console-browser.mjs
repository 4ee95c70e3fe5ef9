// What the tests of the console share. Arguments: the browser's path, and the monitoring URLs by server as JSON.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const [executablePath, urlsJSON] = process.argv.slice(2);
export const urls = JSON.parse(urlsJSON);
const answers = createInterface({ input: process.stdin });
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });

/** Asks the Go test to do something, such as to kill or start a server. */
export async function order(command) {
  console.log(`order ${command}`);
  await once(answers, "line");
}

/**
 * Runs a check in a page of its own, which must raise no error or dialog and ask only its own server: with GET, unless
 * the option `posts` is set.
 */
export async function check(name, server, { posts, ...options }, steps) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, ...options });
  context.setDefaultTimeout(120_000);
  const page = await context.newPage();
  const faults = [];
  page.on("pageerror", (error) => faults.push(error.stack));
  page.on("dialog", (dialog) => faults.push(`dialog: ${dialog.message()}`) && dialog.dismiss());
  page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load") && faults.push(m.text()));
  page.on("request", (request) => {
    const own = request.url().startsWith(urls[server]) || request.url().endsWith("/favicon.ico");
    if (!own || (!posts && request.method() !== "GET")) faults.push(`${request.method()} ${request.url()}`);
  });
  const open = async (hash) => {
    await page.goto(`${urls[server]}/console/#${hash}`);
    await page.waitForFunction((view) => document.title.toLowerCase().startsWith(view), hash.split("?")[0]);
    await page.locator(".view .card").first().waitFor();
  };
  try {
    await steps(page, open);
  } catch (error) {
    console.error(`${name}: ${faults.join("\n")}\n${(await page.innerText("body")).slice(0, 3000)}`);
    throw error;
  }
  assert.deepEqual(faults, []);
  await context.close();
  console.log(`ok ${name}`);
}

export const see = (page, selector, hasText) => page.locator(selector, { hasText }).first().waitFor();
export const row = (page, ...texts) =>
  texts.reduce((rows, hasText) => rows.filter({ hasText }), page.locator("tbody tr"));
export const seeRow = (page, ...texts) => row(page, ...texts).first().waitFor();
export const link = (page, name) => page.getByRole("link", { name, exact: true }).first();
export const button = (scope, name) => scope.getByRole("button", { name, exact: true }).first();
export const field = (scope, label) => scope.getByLabel(label, { exact: true }).first();
export const go = (page, server, view, params = {}) =>
  page.goto(`${urls[server]}/console/#${view}?${new URLSearchParams(params)}`);

export async function logIn(page, user) {
  await field(page, "User").fill(user);
  await field(page, "Password").fill("pw");
  await button(page, "Log in").click();
  await button(page, "Log out").waitFor();
}

export const focused = (page) =>
  page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent);

/** Waits until a refresh that begins after this call has been drawn. */
export async function refreshed(page) {
  for (let i = 0; i < 2; i++) await page.waitForRequest(/\/varz$/);
}

/** Presses Tab until the element with a text or label has the focus. */
export async function tabTo(page, text) {
  for (let i = 0; i < 40; i++) {
    await page.keyboard.press("Tab");
    if ((await focused(page)) === text) return;
  }
  assert.fail(`Tab does not reach ${text}`);
}

/** Changes the size of the window, and waits for the frame in which the charts follow it. */
export async function resize(page, size) {
  await page.setViewportSize(size);
  await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
}

/** Keeps pictures at the widths of a desktop and a phone, in both colour schemes, if TRELLIS_SCREENSHOTS is set. */
export async function screenshot(page, name) {
  const folder = process.env.TRELLIS_SCREENSHOTS;
  if (!folder) return;
  const viewport = page.viewportSize();
  const dark = await page.evaluate(() => matchMedia("(prefers-color-scheme: dark)").matches);
  const fullPage = (await page.locator("dialog").count()) === 0;
  for (const [device, width] of [["desktop", 1360], ["phone", 400]]) {
    await resize(page, { width, height: 800 });
    for (const colorScheme of ["light", "dark"]) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: `${folder}/${name}-${device}-${colorScheme}.png`, fullPage });
    }
  }
  await resize(page, viewport);
  await page.emulateMedia({ colorScheme: dark ? "dark" : "light" });
}

/** Runs the checks, and closes the browser. */
export async function run(checks) {
  try {
    await checks();
    console.log("done");
  } finally {
    await browser.close();
    answers.close();
  }
}
