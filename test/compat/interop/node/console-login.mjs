// Uses the console in headless Chromium, with logins. consolelogin_test.go describes the servers.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import {
  button, check, field, focused, go, link, logIn, order, refreshed, resize, row, run, screenshot, see, seeRow, tabTo,
  urls,
} from "./console-browser.mjs";

const markup = `<img&src=x&onerror=alert(1)>"'<b>`;
const markupName = markup.replaceAll(">", "");
const desktop = { posts: true, viewport: { width: 1280, height: 800 } };

const message = (page, hasText) => page.locator("details.message", { hasText }).first();

/** Opens a dialog, fills in its form, and confirms it. */
async function act(page, opener, values, verb) {
  await opener.click();
  const dialog = page.getByRole("dialog");
  for (const [name, value] of Object.entries(values ?? {})) await dialog.locator(`[name=${name}]`).fill(value);
  if (values) await picture(page, `form-${verb}`);
  if (values) await button(dialog, "Continue").click();
  await button(dialog, verb).waitFor();
  assert.equal(await focused(page), "Cancel");
  await picture(page, `confirm-${verb}`);
  await button(dialog, verb).click();
}

/** Checks that the page has no injected element, and fits a phone. It keeps pictures in both sizes and schemes. */
async function picture(page, name) {
  assert.equal(await page.locator(":is(main, dialog, .user, .toast) :is(img, script, b, svg)").count(), 0, name);
  await screenshot(page, `login-${name}`);
  await resize(page, { width: 360, height: 740 });
  await page.emulateMedia({ colorScheme: "dark" });
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 360, name);
  await resize(page, desktop.viewport);
  await page.emulateMedia({ colorScheme: "light" });
}

async function browsesByKeyboard(page) {
  await go(page, "n1", "overview");
  await link(page, "Log in").waitFor();
  await tabTo(page, "Log in");
  await page.keyboard.press("Enter");
  await page.getByText("More", { exact: true }).click();
  await field(page, "JetStream domain").waitFor();
  await picture(page, "form");
  await field(page, "User").focus();
  await page.keyboard.type("app");
  await page.keyboard.press("Tab");
  await page.keyboard.type("guess\n");
  await see(page, "[role=alert]", "Authorization Violation");
  await field(page, "Password").fill("pw");
  await page.keyboard.press("Enter");
  await seeRow(page, "ORDERS", "orders.>", "leader", "60");
  await picture(page, "streams");
  await tabTo(page, "ORDERS");
  await page.keyboard.press("Enter");
  await message(page, '"id":1060').waitFor();
  await tabTo(page, "Next");
  await page.keyboard.press("Enter");
  await message(page, '"id":1011').waitFor();
  await field(page, "Subject").fill("orders.eu.*");
  await field(page, "Filter expression").fill("json.total >= 80");
  await page.keyboard.press("Enter");
  await message(page, "orders.us").waitFor({ state: "detached" });
  await message(page, '"id":1003').waitFor();
  await page.locator("details.message > summary").nth(1).press("Enter");
  await see(page, "details[open] pre div", '  "items": [');
  await picture(page, "browse");
  await button(page, "Hex").press("Enter");
  await see(page, "details[open] pre div", "0000  7b 22 69 64 22");
  await button(page, "Auto").press("Enter");
  await field(page, "Filter expression").fill("json.");
  await page.keyboard.press("Enter");
  await see(page, "[role=alert]", "The filter is invalid: column");
  await field(page, "Filter expression").fill("");
  await field(page, "From time").fill("2001-02-03T04:05:06");
  await button(page, "Search").click();
  await see(page, ".empty", "No message matches");
  await page.getByRole("combobox").selectOption("oldest");
  await button(page, "Search").click();
  await message(page, '"id":1001').waitFor();

  await link(page, "Consumers (2)").click();
  await link(page, "billing").waitFor();
  await picture(page, "consumers");
  await link(page, "billing").click();
  await see(page, "[aria-label='Blocked keys'] summary", /orders\.us\.bob2 deliveriesblocks \d+/);
  await message(page, "card declined").waitFor();
  await picture(page, "consumer");
  await act(page, button(page, "Pause delivery…"), {}, "Pause");
  await see(page, ".heading", "paused until");
  await act(page, button(page, "Resume delivery…"), undefined, "Resume");
  await see(page, ".toast", "Resumed.");
  await message(page, "card declined").locator("summary").click();
  await act(page, button(message(page, "card declined"), "Send again…"), undefined, "Send again");
  await see(page, ".toast", "Stored as message 61 of stream ORDERS");

  assert.equal(await page.getByRole("button", { name: /^Pause/ }).count(), 1);
  const stuck = page.locator("[aria-label='Blocked keys'] details", { hasText: "orders.us.bob" });
  await stuck.locator("summary").click();
  await act(page, button(stuck, "Skip…"), undefined, "Skip");
  await see(page, ".toast", "Skipped message 2.");
  await message(page, "skipped in the console").waitFor();
  await act(page, button(page, "Reset position…"), { seq: "50" }, "Reset");
  await see(page, ".toast", "continues at message 50");

  await link(page, "Key-value").click();
  await link(page, "settings").click();
  await message(page, "card").locator("summary").click();
  await button(message(page, "card"), "Edit…").click();
  await see(page, "dialog", "A transform may mask");
  assert.equal(await page.locator("dialog [name=payload]").inputValue(), "");
  await button(page.getByRole("dialog"), "Cancel").click();
  await act(page, button(message(page, "card"), "Edit…"), { payload: "5500" }, "Save");
  await see(page, ".toast", "Stored as revision");
  await message(page, "limits.eu").locator("summary").click();
  await link(message(page, "limits.eu"), "History").click();
  await see(page, "pre div", '"max": 9007199254740993');
  await act(page, button(page, "Edit…"), { payload: '{"max":7,"path":"a/b"}' }, "Save");
  await see(page, "details[open] pre div", '"max": 7');
  await picture(page, "key");

  await button(page, "Log out").click();
  await field(page, "Password").waitFor();
  assert.doesNotMatch(await page.innerText("body"), /"max"|session has ended/);
}

async function keepsMarkupAsText(page) {
  await go(page, "n1", "live", { subject: markup });
  await logIn(page, markup);
  await see(page, ".badge", "following");
  await act(page, button(page, "Publish…"), { headers: `Note: ${markup}`, payload: markup }, "Publish");
  await message(page, markup).locator("summary").click();
  await picture(page, "live");
  const stream = markupName;
  for (const [view, params, text] of [
    ["browse", { stream }, "\\u202e"],
    ["browse", { stream, tab: "configuration" }, "allow_direct"],
    ["browse", { stream: "<b>" }, "not a valid name"],
    ["message", { stream, seq: 1 }, "Download payload"],
    ["consumer", { stream, consumer: stream }, "Send again…"],
    ["buckets", {}, `settings${markup}`],
    ["bucket", { bucket: "settings" }, "89 50 4e 47"],
    ["mqtt", {}, `commands/${markup}`],
    ["retained", { topic: "meters/#" }, `meters/${markup}`],
    ["objects", {}, "invoices"],
    ["object-bucket", { bucket: "invoices" }, markup],
  ]) {
    await go(page, "n1", view, params);
    await see(page, "main", text);
    await page.locator("details.message:first-child").evaluateAll((rows) => rows.forEach((row) => (row.open = true)));
    await picture(page, `markup-${view}${params.tab ?? ""}${params.stream === "<b>" ? "-error" : ""}`);
  }
  const [download] = await Promise.all([page.waitForEvent("download"), link(page, `Download ${markup}.html`).click()]);
  assert.equal(readFileSync(await download.path(), "utf8"), markup);
  await go(page, "n1", "browse", { stream });
  await act(page, button(page, "Purge…"), { keep: "2" }, "Purge");
  await see(page, ".heading", "2 messages");
}

/** Requires that a page asks for nothing but the console's files and API. */
const withoutMonitoring = (steps) => async (page) => {
  const others = [];
  page.on("request", (request) => /\/console\/|favicon/.test(request.url()) || others.push(request.url()));
  await steps(page);
  assert.deepEqual(others, []);
};

async function showsATenantItsFailures(page) {
  await go(page, "n1-own", "transforms");
  await logIn(page, "app");
  await row(page, "check").locator(".fault", { hasText: "1" }).first().waitFor();
  await picture(page, "tenant-transforms");
  await link(page, "SHOP/check").click();
  await row(page, "deployed").locator(".badge.bad", { hasText: "running, 1 failure" }).waitFor();
  await message(page, markup).locator("summary").click();
  await see(page, "details[open]", "not JSON");
  await picture(page, "tenant-transform");
}

async function marksTheVersionThatHasFailed(page) {
  await go(page, "rollback-own", "transform", { name: "stamp", owner: "SHOP" });
  await logIn(page, "app");
  await row(page, "restored automatically", "stamp.wasm").locator(".badge.ok", { hasText: "running" }).waitFor();
  await row(page, "trapping.wasm").locator(".badge.bad", { hasText: "failed, rolled back" }).waitFor();
  await picture(page, "automatic-rollback");
}

async function servesATenantOnAPhone(page) {
  await go(page, "n1-own", "streams");
  await logIn(page, "app");
  await seeRow(page, "ORDERS");
  await see(page, "[role=status]", "Connected");
  assert.equal(await link(page, "Topology").count(), 0);
  await link(page, "MQTT sessions").waitFor();
  await picture(page, "own-port");
  await resize(page, { width: 360, height: 640 });
  await link(page, "ORDERS").click();
  const first = page.locator("details.message").first();
  const { y, height } = await first.boundingBox();
  assert.ok(y + height <= 640, `the first message ends at ${y + height}`);
  await screenshot(page, "login-own-stream");
  await button(page, "Find…").click();
  await field(page, "Subject").fill("orders.eu.cyd");
  await button(page, "Search").click();
  await message(page, "orders.us").waitFor({ state: "detached" });
  await button(page, "Log out").click();
  await field(page, "Password").waitFor();
  await see(page, "[role=status]", "Not logged in");
}

async function confinesARestrictedUser(page) {
  await go(page, "n1-own", "data");
  await logIn(page, "clerk");
  await see(page, "[role=alert]", 'Permissions Violation for Publish to "$JS.API.STREAM.NAMES"');
  await picture(page, "restricted");
  assert.equal(await link(page, "Servers").count(), 0);
  await field(page, "Open a stream by its name").fill("PAYMENTS");
  await button(page, "Open").click();
  await see(page, "[role=alert]", "$JS.API.STREAM.MSG.GET.PAYMENTS");
  assert.doesNotMatch(await page.textContent("main"), /confidential/);
  await go(page, "n1-own", "live", { subject: "payments.>" });
  await see(page, "[role=alert]", "Permissions Violation for Subscription");
  await go(page, "n1-own", "servers");
  await see(page, ".empty", "not for your account");
  await go(page, "n1-own", "browse", { stream: "ORDERS" });
  await message(page, "Card****").waitFor();
  assert.doesNotMatch(await page.textContent("main"), /4111/);
  await act(page, button(page, "Purge…"), {}, "Purge");
  await see(page, "dialog [role=alert]", "Permissions Violation");

  await order("remove clerk");
  await see(page, "[role=alert]", "Your session has ended");
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.equal(await page.locator("details.message").count(), 0);
}

const logsInWith = (server, file) => async (page) => {
  const seed = readFileSync(file, "utf8").match(/SU[A-Z2-7]{56}/)[0];
  const sent = [];
  page.on("request", (request) => sent.push(request.url() + request.postData()));
  await go(page, server, "live", { subject: "x" });
  const damaged = Buffer.from(seed.slice(0, 20) + (seed[20] === "A" ? "B" : "A") + seed.slice(21));
  await field(page, "Credentials file").setInputFiles({ name: "damaged.nk", mimeType: "text/plain", buffer: damaged });
  await button(page, "Log in").click();
  await see(page, "[role=alert]", "seed is damaged");
  await field(page, "Credentials file").setInputFiles(file);
  await button(page, "Log in").click();
  await see(page, ".badge", "following");
  assert.ok(sent.some((text) => text.includes('"signature"')));
  assert.ok(!sent.some((text) => text.includes(seed.slice(4, 24))));
  assert.equal(await page.evaluate(() => document.cookie + localStorage.length + sessionStorage.length), "00");
};

async function listsNoMQTTWithoutIt(page) {
  await go(page, "jwt", "live", { subject: "x" });
  await field(page, "Credentials file").setInputFiles(urls.creds);
  const lookedForMQTT = page.waitForResponse(/MQTT_sess/);
  await button(page, "Log in").click();
  await lookedForMQTT;
  await refreshed(page);
  await link(page, "Key-value").waitFor();
  assert.equal(await page.getByRole("link", { name: /MQTT/ }).count(), 0);
}

async function fitsDeployedPlugins(page, open) {
  await open("plugins");
  await seeRow(page, "redact", "wasm");
  await picture(page, "plugins");
  const table = page.getByRole("region", { name: "Transforms" });
  assert.equal(await table.evaluate((e) => e.scrollWidth - e.clientWidth), 0);
  await seeRow(page, "redact", "wasm", "deployed");
}

/** Checks the page's parsers with seeded random input. */
async function parsesAnyInput(page) {
  await go(page, "jwt", "overview");
  const faults = await page.evaluate(async (creds) => {
    const { fromHex, jsonLines, payloadLines, toHex } = await import("./payload.js");
    const { parseCredentials } = await import("./nkeys.js");
    let state = 1;
    const random = (n) => (state = (state * 48271) % 2147483647) % n;
    const leaves = [null, true, -1.5e300, "", 'a"\\,:{ ]', [], {}];
    const value = (depth) => {
      if (depth === 0 || random(3) === 0) return leaves[random(leaves.length)];
      const items = Array.from({ length: random(4) }, () => value(depth - 1));
      return random(2) ? items : Object.fromEntries(items.map((item, i) => [`k:${i}`, item]));
    };
    const found = [];
    const encoded = new TextEncoder().encode(creds);
    const original = parseCredentials(encoded).seed.join();
    const utf16 = new Uint8Array(Uint16Array.from(`\ufeff${creds}`, (c) => c.charCodeAt(0)).buffer);
    if (parseCredentials(utf16).seed.join() !== original) found.push("UTF-16");
    for (let i = 0; i < 300; i++) {
      const json = value(4);
      const text = JSON.stringify(json, null, random(2));
      if (jsonLines(text).join("\n") !== JSON.stringify(json, null, 2)) found.push(text);
      const bytes = Uint8Array.from({ length: random(40) }, () => random(256));
      if (fromHex(toHex(bytes)).join() !== bytes.join()) found.push(toHex(bytes));
      for (const format of ["auto", "json", "text", "hex"]) payloadLines(bytes, format);
      try {
        if (parseCredentials(encoded.with(random(encoded.length), random(256))).seed.join() !== original) found.push(i);
      } catch (error) {
        if (!error.message.startsWith("the file")) throw error;
      }
    }
    return found;
  }, readFileSync(urls.creds, "utf8"));
  assert.deepEqual(faults, []);
}

const storesOf = (page, server) => page.getByRole("region", { name: `Stores of ${server}` });

async function assertStoresFit(page, server) {
  assert.equal(await storesOf(page, server).evaluate((table) => table.scrollWidth - table.clientWidth), 0);
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), desktop.viewport.width);
}

async function advisesOnAStoreInTrouble(page) {
  await go(page, "tiered-own", "login");
  await logIn(page, "admin");
  await link(page, "Stores").click();
  await see(page, ".card .notice", /^Store main waits for its object store: .*[^.]\. Check the object store/);
  await seeRow(page, "main", "tiered");
  await assertStoresFit(page, "tiered");
  await picture(page, "store-in-trouble");
}

async function showsTheCluster(page) {
  await go(page, "n1-own", "login");
  await logIn(page, "admin");
  await see(page, "[role=status]", "Cluster healthy");
  await see(page, ".card > header", /findingsAll is well/);
  await link(page, "Servers").click();
  await see(page, ".tile", "3 of 3");
  await seeRow(page, "meta leader");
  assert.doesNotMatch(await page.innerText("tbody"), /2\.15\.\d/);
  await picture(page, "servers");
  await link(page, "n2").click();
  await see(page, ".facts", /^Namen2.*Version/);
  await picture(page, "server");
  await field(page, "Server").selectOption("All servers");
  await see(page, ".node.self", "3 of 3 servers online");
  await see(page, ".tile", /^Messages in\d.*\/s/);
  await see(page, ".tile", /^JetStream[1-9]/);
  await picture(page, "totals");
  await link(page, "Stores").click();
  for (const server of ["n1", "n2", "n3"]) {
    await see(page, ".card > header", new RegExp(`^${server}[1-9].*iB in files`));
    await see(storesOf(page, server), "tbody tr", /^defaultfileonline.*[1-9].*iB/);
    await see(storesOf(page, server), "tbody tr", /^memorymemoryonline/);
  }
  await assertStoresFit(page, "n1");
  await picture(page, "all-stores");
  await link(page, "Connections").click();
  for (const texts of [["storefront", "n1"], ["checkout", "n2"], [markup, "n3"]]) await seeRow(page, ...texts);
  await picture(page, "connections");
  await link(page, "checkout").click();
  await seeRow(page, "_INBOX.");
  await picture(page, "connection");
  await link(page, "Plugins").click();
  await seeRow(page, "mask", "deliver", "compiled in");
  await picture(page, "transforms");
  await link(page, "SHOP/check").click();
  await message(page, markup).locator("summary").click();
  await see(page, "details[open]", "not JSON");
  await picture(page, "transform");
  await act(page, button(page, "Roll back to 1…"), undefined, "Roll back");
  await row(page, "restored", "admin").locator(".badge.ok", { hasText: "running" }).waitFor();
  await row(page, "Roll back to 2").locator(".badge.warn", { hasText: "rolled back" }).waitFor();

  await link(page, "Streams").click();
  await link(page, "ORDERS").click();
  await seeRow(page, "shipping", "durable", /[1-9]\d/);
  await picture(page, "any-stream-consumers");
  await link(page, "Streams").click();
  await seeRow(page, markupName, "leader");
  await order("kill n3");
  await seeRow(page, "ORDERS", "degraded", "leader", "n3 offline");
  await see(page, "[role=status]", "Unhealthy");
  await see(page, "[role=alert]", /Offline servers: n3.*SHOP > /);
  await picture(page, "all-streams");
  await link(page, "ORDERS").click();
  await see(page, ".facts", "n3 offline");
  await picture(page, "any-stream");
  await link(page, "Stores").click();
  await see(page, ".card > header", /^n3offline$/);
  await see(storesOf(page, "n2"), "tbody tr", /^defaultfileonline/);
  await picture(page, "all-stores-offline");
  await link(page, "Servers").click();
  await seeRow(page, "n3", "offline");
  await order("kill n1");
  await see(page, "[role=alert]", "The server is unreachable");
  await order("start n1");
  await see(page, "[role=alert]", "Your session has ended");
}

await run(async () => {
  await check("browses and acts by keyboard", "n1", desktop, browsesByKeyboard);
  await check("keeps markup as text", "n1", desktop, keepsMarkupAsText);
  await check("serves a tenant on a phone", "n1-own", desktop, withoutMonitoring(servesATenantOnAPhone));
  await check("shows a tenant its failures", "n1-own", desktop, withoutMonitoring(showsATenantItsFailures));
  await check("marks the failed version", "rollback-own", desktop, withoutMonitoring(marksTheVersionThatHasFailed));
  await check("confines a user until it is removed", "n1-own", desktop, withoutMonitoring(confinesARestrictedUser));
  await check("logs in with a creds file", "jwt", desktop, logsInWith("jwt", urls.creds));
  await check("logs in with a seed file", "n2", desktop, logsInWith("n2", urls.seed));
  await check("lists no MQTT views without MQTT", "jwt", desktop, listsNoMQTTWithoutIt);
  await check("fits deployed plugins on the screen", "n1", desktop, fitsDeployedPlugins);
  await check("parses any input", "jwt", desktop, parsesAnyInput);
  await check("advises on a store in trouble", "tiered-own", desktop, withoutMonitoring(advisesOnAStoreInTrouble));
  await check("shows the cluster and its failures", "n1-own", desktop, withoutMonitoring(showsTheCluster));
});
