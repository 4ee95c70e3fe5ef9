// Uses the console in headless Chromium, without a login. consolesite_test.go describes the servers.
import assert from "node:assert/strict";
import {
  check, focused, link, order, refreshed, row, run, screenshot, see, seeRow, tabTo, urls,
} from "./console-browser.mjs";

const views = ["overview", "topology", "connections", "slow", "streams", "consumers", "stores", "plugins"];

async function showsTheCluster(page, open) {
  await page.goto(urls.n1);
  await link(page, "Console").click();
  await see(page, "[role=status]", "Healthy");
  await page.getByRole("img", { name: /^Messages: In [1-9].*\/s, Out [1-9]/ }).waitFor();
  await page.waitForFunction(() => {
    const canvas = document.querySelector("time-chart canvas");
    const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
    return data.some((red, i) => i % 4 === 0 && red < 30 && data[i + 1] > 130 && data[i + 3] > 200); // the first line
  });
  await open("topology");
  for (const peer of ["n2", "n3", "west", "edge"]) await seeRow(page, new RegExp(`^${peer}`), "connected");
  await open("connections");
  await seeRow(page, "checkout", "NATS", "SHOP");
  await seeRow(page, "storefront", "WebSocket");
  await link(page, "MQTT").click();
  await row(page, "checkout").waitFor({ state: "detached" });
  await link(page, "meter-17").click();
  await seeRow(page, "commands.meter-17");
  await screenshot(page, "connection");
  await open("slow");
  await seeRow(page, "stuck", "Slow Consumer");
  await open("streams");
  await seeRow(page, "ORDERS", "orders.>", "leader", "n1", "n2", "n3");
  await link(page, "ORDERS").click();
  await row(page, "billing").locator("td:nth-child(3)", { hasText: /^[1-9]/ }).waitFor();
  await open("stores");
  await seeRow(page, "file", "online", "power loss");
  await open("plugins");
  await seeRow(page, "redact", "running", "wasm", /\d [nµm]?s/);
}

async function keepsNamesAsText(page, open) {
  const subject = `<b>"'&amp;#?%2e<script>alert(1)`;
  const noMarkup = async () => assert.equal(await page.locator("main :is(img, script, b, svg)").count(), 0);
  await open("connections");
  await link(page, "<script>alert(1)</script>").waitFor();
  await link(page, "safe\\u202egnp.exe").waitFor();
  await noMarkup();
  await link(page, "<img src=x onerror=alert(1)>").click();
  await seeRow(page, subject);
  await noMarkup();
  await open("streams");
  await link(page, `<b"'&amp;#?%2e`).click();
  await see(page, "dd", subject);
  await seeRow(page, "<svg&onload=alert(1)");
  await noMarkup();
  await page.goto(`${urls.n1}/console/#consumers?sort=<img>`);
  await see(page, "[role=alert]", "invalid sorting option: <img>");
  await noMarkup();
}

async function fitsAPhone(page, open) {
  for (const view of [...views, "stream?acc=SHOP&stream=ORDERS"]) {
    await open(view);
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, view);
    await screenshot(page, view.split("?")[0]);
  }
  await open("connections?search=WWW");
  await page.locator("tbody a").click();
  await see(page, "dd", "W".repeat(3000));
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360);
  const background = () => page.evaluate(() => getComputedStyle(document.documentElement).backgroundColor);
  assert.equal(await background(), "rgb(14, 18, 24)");
  await page.emulateMedia({ colorScheme: "light" });
  assert.equal(await background(), "rgb(245, 246, 248)");
}

/** Returns a check that no response so far was larger than one page of rows. */
function watchSizes(page) {
  const sizes = [];
  page.on("response", (r) => /z(\?|$)/.test(r.url()) && r.body().then((body) => sizes.push(body.length), () => {}));
  return () => assert.ok(sizes.length > 0 && Math.max(...sizes) < 64 << 10, `responses of ${sizes} bytes`);
}

async function pagesConnectionsByKeyboard(page, open) {
  const checkSizes = watchSizes(page);
  await open("overview");
  await tabTo(page, "Connections");
  await page.keyboard.press("Enter");
  await see(page, ".range", /^1–50 of 10,00\d$/);
  await page.keyboard.press("/");
  await page.keyboard.type("BULK-");
  await see(page, ".range", /^1–50 of 10,000$/);
  await tabTo(page, "Next");
  await page.keyboard.press("Enter");
  await see(page, ".range", "51–100");
  assert.equal(await focused(page), "Next");
  await page.keyboard.press("Shift+Tab");
  await page.keyboard.type("99");
  await refreshed(page); // must not overwrite the number
  await page.keyboard.type("9\n");
  await see(page, ".range", "9,951–10,000 of 10,000");
  assert.equal(await page.locator("tbody tr").count(), 50);
  const client = await page.locator("tbody a").nth(2).textContent();
  await tabTo(page, client);
  await refreshed(page);
  assert.equal(await focused(page), client);
  await page.keyboard.press("Enter");
  await see(page, "dd", client);
  assert.equal(await focused(page), "Connection");
  await page.goBack();
  await see(page, ".range", "9,951–10,000");
  assert.equal(await page.getByRole("searchbox").inputValue(), "BULK-");
  checkSizes();
}

async function pagesStreamsUnderABasePath(page, open) {
  const checkSizes = watchSizes(page);
  await page.goto(urls.edge);
  await link(page, "Console").click();
  await see(page, ".node", "hub");
  await page.goto(`${urls.edge}/console#streams?page=9999`);
  await see(page, ".range", "9,951–10,000 of 10,000");
  await seeRow(page, "S09999");
  await screenshot(page, "many-streams");
  await open("consumers?page=101");
  await seeRow(page, "S05000");
  await page.getByRole("searchbox").fill("s0777");
  await seeRow(page, "S07770");
  assert.equal(await page.locator("tbody tr").count(), 10);
  checkSizes();
}

async function explainsMissingJetStream(page, open) {
  for (const view of ["streams", "consumers", "stores"]) {
    await open(view);
    await see(page, ".empty", "JetStream is not enabled on this server");
  }
  await open("overview");
  await see(page, ".tile", /JetStreamOff/);
}

async function reportsFailures(page, open) {
  await open("streams");
  await order("kill n3");
  await seeRow(page, "ORDERS", "degraded", "n3 offline");
  await screenshot(page, "degraded");
  await open("overview");
  await see(page, ".node.down", "n3");
  await order("kill n1");
  await see(page, "[role=alert]", "The server is unreachable");
  await see(page, "[role=status]", "Unreachable");
  await screenshot(page, "unreachable");
  await order("start n1");
  await see(page, "[role=alert]", "The server has restarted");
  assert.doesNotMatch(await page.innerText("main"), /unreachable|-\d+\/s|\bNaN\b/i);
  await screenshot(page, "restarted");
  await page.getByRole("button", { name: "Dismiss" }).press("Enter");
  await page.getByText("The server has restarted").waitFor({ state: "detached" });
  assert.equal(await page.evaluate(() => document.activeElement.tagName), "MAIN");
}

await run(async () => {
  const phone = { viewport: { width: 360, height: 740 }, colorScheme: "dark" };
  await Promise.all([
    check("shows the cluster", "n1", {}, showsTheCluster),
    check("keeps names as text", "n1", {}, keepsNamesAsText),
    check("fits a phone, in dark and light", "n1", phone, fitsAPhone),
    check("pages through connections by keyboard", "n2", {}, pagesConnectionsByKeyboard),
    check("pages through streams under HTTPS and a base path", "edge", {}, pagesStreamsUnderABasePath),
    check("explains that JetStream is off", "west", {}, explainsMissingJetStream),
  ]);
  await check("reports lost peers, an unreachable server and a restart", "n1", {}, reportsFailures);
});
