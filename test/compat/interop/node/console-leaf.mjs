// Uses the console of a hub in headless Chromium. consoleleaf_test.go describes the servers.
import assert from "node:assert/strict";
import { button, check, go, link, logIn, run, screenshot, see, seeRow } from "./console-browser.mjs";

const checkAs = (user, view, name, steps) =>
  check(name, "hub", { posts: true }, async (page) => {
    await go(page, "hub", view);
    await logIn(page, user);
    await steps(page);
  });

async function trace(page, subject) {
  await page.fill("[name=subject]", subject);
  await button(page, "Trace").click();
  await see(page, ".stop", `Published on${subject}`);
}

async function keepsAnExportApartFromOwnDestinations(page) {
  await trace(page, "orders.eu");
  await screenshot(page, "leaf-export");
  const branches = (await page.locator(".fork > li").allTextContents()).toSorted();
  assert.equal(branches.length, 3, branches.join("\n"));
  assert.match(branches[0], /^Exported asshop\.orders\.euto account BANKAccountBANKnot shown/);
  assert.match(branches[1], /^StreamORDERS/);
  assert.match(branches[2], /^Subscriberapp/);
  await trace(page, "news");
  await see(page, ".fork > li", /^Exported asshop\.newsto account BANKSubscribertellergets it/);
  assert.doesNotMatch(await page.innerText(".way"), /not shown|may be more/);
}

async function saysThatAnImportHidesItsSubscribers(page) {
  await trace(page, "pay");
  assert.match(await page.innerText(".way"), /passes to another account, so there may be more[^]*allow_trace/);
}

async function showsTheRatesOfStores(page) {
  await see(page.getByRole("region", { name: "Stores of hub" }), "tbody tr", /^default.*\d\/s.*B\/s/);
  await link(page, "Plugins").click();
  await see(page.getByRole("region", { name: "Stores", exact: true }), "tbody tr", /^default.*\d\/s/);
}

async function drawsEachLinkOnce(page) {
  await see(page, ".node.self", "2 of 2 servers online");
  await see(page, ".branch", /^Leaf nodes/);
  await screenshot(page, "leaf-topology");
  assert.equal(await page.innerText(".node.self .title"), "All servers");
  const leaves = page.locator(".branch", { hasText: /^Leaf nodes/ });
  assert.deepEqual(await leaves.locator(".title").allTextContents(), ["edge"]);
  assert.doesNotMatch(await leaves.innerText(), /more/);
}

async function listsConnectionsWithoutVarz(page) {
  await see(page, ".notice", /Permissions Violation.*VARZ/);
  assert.doesNotMatch(await page.innerText("main"), /does not respond/);
  await seeRow(page, "teller", "BANK");
  await link(page, "teller").click();
  await see(page, ".card > header", /^Clientopen/);
}

/** Doctor takes longer than the health check to give up on a server that hangs. */
async function doubtsAnOlderResultOfDoctor(page) {
  await see(page, ".card > header", "All is well");
  const json = { status: "unhealthy", online: 1, problems: ["Offline servers: edge"] };
  await page.route(/cluster\/health/, (route) => route.fulfill({ json }));
  await see(page, ".notice", "Offline servers: edge");
  await see(page, ".card > header", /^Doctor's findingsnone so far$/);
}

await run(async () => {
  await checkAs("app", "trace", "keeps an export apart", keepsAnExportApartFromOwnDestinations);
  await checkAs("app", "trace", "says that an import hides its subscribers", saysThatAnImportHidesItsSubscribers);
  await checkAs("admin", "stores", "shows the rates of stores", showsTheRatesOfStores);
  await checkAs("admin", "topology", "draws each link once", drawsEachLinkOnce);
  await checkAs("support", "connections", "lists connections without VARZ", listsConnectionsWithoutVarz);
  await checkAs("admin", "overview", "doubts an older result of doctor", doubtsAnOlderResultOfDoctor);
});
