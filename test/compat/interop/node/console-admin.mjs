// Uses the console as an administrator in headless Chromium. consoleadmin_test.go describes the servers.
import assert from "node:assert/strict";
import {
  button, check, field, focused, go, link, logIn, order, resize, row, run, screenshot, see, seeRow, urls,
} from "./console-browser.mjs";

const markup = `<img&src=x&onerror=alert(1)>"'<b>`;
const desktop = { posts: true, viewport: { width: 1360, height: 800 } };

const region = (page, name) => page.getByRole("region", { name, exact: true });
const names = (scope) => scope.locator("tbody td:first-child :is(a, span).name").allInnerTexts();
const choose = (page, server) => field(page, "Server").selectOption(server);

/** Checks that the page has no injected element, fits a phone, and hides no column on a desktop. */
async function picture(page, name) {
  assert.equal(await page.locator(":is(main, dialog) :is(img, script, b, svg)").count(), 0, name);
  assert.doesNotMatch(await page.innerText("main"), /NaN|undefined|could not be loaded/, name);
  await screenshot(page, `admin-${name}`);
  const hidden = await page.locator(".scroll").evaluateAll((all) => all.map((e) => e.scrollWidth - e.clientWidth));
  assert.equal(Math.max(0, ...hidden), 0, name);
  await resize(page, { width: 400, height: 740 });
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 400, name);
  await resize(page, desktop.viewport);
}

/** Returns a check that begins on the console's own port, after a login. */
const as = (user, view, steps) => async (page) => {
  await go(page, "n1-own", view);
  await logIn(page, user);
  await steps(page);
};

async function showsASingleServer(page) {
  await go(page, "single", "login");
  await logIn(page, "admin");
  await see(page, ".card", "Doctor's findings");
  await go(page, "single", "streams", { search: "shop." });
  await region(page, "Streams").waitFor();
  assert.deepEqual(await names(region(page, "Streams")), ["ORDERS", "SHOP"]);
  await link(page, "Overview").click();
  await see(page, ".tile", /^Messages in.*from clients, 2 in all$/);
  await link(page, "Connections").click();
  await seeRow(page, "setup", /up \d+[ms]/);
  await link(page, "Stores").click();
  await seeRow(page, "default", "online");
  await picture(page, "single-stores"); // the server's name is its long ID
}

async function saysThatJetStreamWaits(page, open) {
  for (const view of ["streams", "consumers"]) {
    await open(view);
    await see(page, ".empty", "JetStream waits for the cluster");
    assert.doesNotMatch(await page.innerText("main"), /-js/);
  }
  await picture(page, "waiting");
  await open("overview");
  await see(page, ".tile", /^JetStreamWaiting/);
  const jsz = await (await fetch(`${urls.n1}/jsz`)).json();
  assert.deepEqual([jsz.disabled, typeof jsz.waiting], [undefined, "string"]);
}

/** Waits for a rate of 45 to 55 in a tile or a chart's legend, for three refreshes in a row. */
async function seeFifty(page, selector, label) {
  const fifty = new RegExp(`${label}(4[5-9]|5[0-4])(\\.\\d)?/s`);
  for (let i = 0; i < 3; i++) {
    await see(page, selector, fifty);
    await page.waitForResponse(/history(\?|&|$)/);
  }
}

async function countsOnlyClients(page) {
  await seeFifty(page, ".tile", "^Messages in");
  await seeFifty(page, ".tile", "^Messages out");
  const between = await page.getByRole("img", { name: /^Between servers/ }).getAttribute("aria-label");
  assert.ok(parseFloat(/In ([\d.]+)/.exec(between)[1]) > 55, between);
  await choose(page, "n2");
  await see(page, ".facts", /^Namen2/);
  await seeFifty(page, ".tile", "^Messages out");
  await see(page, ".tile", /^Messages in[0-4](\.\d)?\/s/);
  await link(page, "Servers").click();
  await row(page, "n1").locator("td:nth-child(4)", { hasText: /^(4[5-9]|5[0-4])/ }).waitFor();
}

/** The first drawing has rates, and a line that is as long as the server's life. */
async function opensWithTheHistory(page, open) {
  let refreshes = 0;
  await page.route(/history\?/, (route) => (refreshes++ === 0 ? route.continue() : undefined)); // the others hang
  await open("overview");
  assert.match(await page.locator(".tile").first().innerText(), /Messages in\s+(4[5-9]|5[0-4])/);
  const { samples } = await (await fetch(`${urls.n1}/console/history?seconds=3600`)).json();
  assert.ok(samples[0].at < 10 && samples.length > 3, JSON.stringify(samples));
}

/** Gives the page's history seeded random servers with steady rates, other clocks, and ends. */
async function addsUpAnyServers(page, open) {
  await open("overview");
  const faults = await page.evaluate(async () => {
    const { History } = await import("./history.js");
    let state = 1;
    const random = (n) => (state = (state * 48271) % 2147483647) % n;
    const found = [];
    for (let round = 0; round < 100; round++) {
      const all = Array.from({ length: 1 + random(5) }, (_, i) => {
        return { id: `s${i}`, up: 30 + random(9000) + random(1000) / 1000, rate: random(500), clients: random(90) };
      });
      const sample = (s, at) => ({ at, in_msgs: at * s.rate, connections: s.clients });
      const ring = (s, seconds) => {
        const times = Array.from({ length: Math.ceil(s.up / 10) }, (_, i) => i * 10);
        return [...times.filter((at) => at >= s.up - seconds), s.up].map((at) => sample(s, at));
      };
      const each = async (_, { seconds }) => all.map((s) => ({ data: { server_id: s.id, samples: ring(s, seconds) } }));
      const history = new History();
      await history.refresh({ several: true, each }, all.map((s) => ({ server: s.id, data: { server_id: s.id } })));
      const now = history.points.at(-1).time;
      const span = Math.min(3600, Math.max(...all.map((s) => s.up)));
      if (now - history.points[0].time < span - 20) found.push(`${round}: too short`);
      for (const { time, values } of history.points) {
        const age = now - time;
        if (age > 3580 || all.some((s) => Math.abs(s.up - age) < 2)) continue; // at a line's beginning
        const running = all.filter((s) => s.up > age);
        const rate = running.reduce((sum, s) => sum + s.rate, 0);
        const clients = running.reduce((sum, s) => sum + s.clients, 0);
        if (!(Math.abs(values.in_msgs - rate) < 0.01) || values.connections !== clients) found.push(`${round}: ${age}`);
      }
    }
    return found;
  });
  assert.deepEqual(faults, []);
}

async function showsAllThatAVisitorSees(page) {
  await see(page, ".node.down", "n3");
  await seeRow(page, "billing", "ORDERS", "3");
  await link(page, "Topology").click();
  await seeRow(page, /^n2n1/, "connected");
  await seeRow(page, /^n1n3/, "offline");
  await picture(page, "topology");
  await link(page, "Connections").click();
  for (const texts of [["checkout", "n1"], [markup, "n2"]]) await seeRow(page, ...texts);
  await picture(page, "connections");
  await link(page, "MQTT").click();
  await see(page, ".empty", "No connection matches");
  await link(page, "Slow consumers").click();
  await see(page, ".empty", "No recently closed connection was a slow consumer");
  await picture(page, "slow");
  await link(page, "Streams").click();
  await seeRow(page, "ORDERS", "degraded", "leader", "n3 offline", /23$/);
  await seeRow(page, "ON_n2", "not replicated");
  await seeRow(page, "ON_n3", "offline");
  await picture(page, "streams");
  await link(page, "ORDERS").click();
  await seeRow(page, "shipping", "durable");
  await picture(page, "stream");
  await link(page, "Consumers").click();
  await seeRow(page, "billing");
  assert.deepEqual(await names(page), ["billing", "shipping"]);
  await picture(page, "consumers");
  await link(page, "Stores").click();
  for (const server of ["n1", "n2"]) await see(region(page, `Stores of ${server}`), "tbody tr", /^defaultfileonline/);
  await see(page, ".card > header", /^n3offline$/);
  await picture(page, "stores");
}

async function showsAChosenServer(page) {
  for (const [server, has, lacks] of [["n1", "ORDERS", "ON_n2"], ["n2", "ON_n2", "ON_n3"], ["n3", "ON_n3", "ON_n2"]]) {
    await choose(page, server);
    await seeRow(page, has);
    assert.equal(await row(page, lacks).count(), 0, server);
  }
  await link(page, "Overview").click();
  await see(page, ".findings li", /server:n3 does not answer/);
  await see(page, ".empty", "The server does not respond");
  await picture(page, "offline");
  await choose(page, "n2");
  await link(page, "Connections").click();
  await seeRow(page, "pricing");
  assert.equal(await row(page, "checkout").count(), 0);
  await link(page, "Topology").click();
  await see(page, ".node.self", "n2");
  await page.goto(`${urls["n1-own"]}/console/#all-streams`); // a bookmark of 0.10
  await seeRow(page, "ON_n3");
}

async function findsThePlantedTroubles(page) {
  await order("plant all");
  await see(page, ".findings li", /auth:http .* on n1.*Next step: Check its service/);
  await see(page, ".findings li", /server:n3 does not answerNext step: Start n3/);
  assert.match(await page.locator(".view > .card").first().innerText(), /^Doctor's findings/);
  await see(page, ".notice", /^Transforms that stand out: score \(slow\), spam \(passes few\)\. See Plugins\.$/);
  await picture(page, "overview");
  await link(page, "auth:http").click();
  await see(region(page, "Authenticators"), "tbody tr", /^2httpfailingOn n1.*: .*compiled in/);
  await row(page, "score", "script").locator(".notable", { hasText: /\d m?s$/ }).waitFor();
  await row(page, "spam").locator(".notable", { hasText: /^8\d(\.\d)?%/ }).waitFor();
  const listed = await region(page, "Transforms").locator("tbody a", { hasNotText: "BANK/secret" }).allInnerTexts();
  assert.deepEqual(listed, ["SHOP/zeta", "SHOP/alpha", "score", "spam", "mask"]); // a tenant's come first
  await see(region(page, "Stores"), "tbody tr", /^defaultfilerunningcompiled in.*\d [µm]?s/);
  await seeRow(page, "score", "runningslow", /0\/s3 in all/);
  await seeRow(page, "spam", "runningpasses few");
  await picture(page, "plugins");
}

async function showsATenantOnlyItsOwn(page) {
  await seeRow(page, "SHOP/alpha", "running", "publish", "Version 1");
  assert.deepEqual(await page.locator("tbody a").allInnerTexts(), ["SHOP/zeta", "SHOP/alpha"]);
  assert.doesNotMatch(await page.innerText("body"), /secret|spam|userpass|Plugins/);
  await picture(page, "tenant");
}

async function trace(page, subject, payload, headers = "") {
  for (const [name, value] of Object.entries({ subject, payload, headers })) await page.fill(`[name=${name}]`, value);
  await button(page, "Trace").click();
}

async function tracesAMessage(page) {
  await see(page, "form", /Trace.*transforms really run/);
  await picture(page, "trace-empty");
  await trace(page, "checkout.trace", '{"total": 100}', "Card: 4111");
  await see(page, ".way", "It would reach 1 stream and 2 subscribers.");
  await see(page, ".server", /checkout\.trace.*Mappingorders\.traceTransform on publishspamunchanged/);
  await see(region(page, "Server n1"), "li", /^Transform on delivermaskreplacedSubscriberstorefrontgets it/);
  await see(region(page, "Server n2"), ".stop", `Subscriber${markup}gets it`);
  await see(page, ".stop", /^StreamORDERSaccepts it/);
  await picture(page, "trace");
  await trace(page, "orders.trace", '{"total": 5}');
  await see(page, ".stop", /^Transform on publishspamdropped$/);
  await see(page, ".way", "It would reach 0 streams and 0 subscribers.");
  await picture(page, "trace-dropped");
  await trace(page, "nowhere", "");
  await see(page, ".stop", "No stream or subscriber");
  await trace(page, "orders.*", "");
  await see(page, "[role=alert]", "may not have wildcards");
  await order("audit all");
}

async function tracesAsTheUser(page) {
  await trace(page, "orders.trace", "{}");
  await see(page, "[role=alert]", "must also be allowed to publish to _INBOX.>");
}

async function closesAConnection(page) {
  await link(page, "unwanted").click();
  await button(page, "Close connection…").click();
  assert.equal(await focused(page), "Cancel");
  await picture(page, "close");
  await button(page.getByRole("dialog"), "Cancel").click();
  await page.waitForResponse(/cluster\/connection\?/);
  await see(page, ".card > header", /^Clientopen/);
  await picture(page, "connection");
  await button(page, "Close connection…").click();
  await button(page.getByRole("dialog"), "Close").click();
  await see(page, ".card > header", /^ClientKicked$/);
}

async function offersAVisitorNoAction(page, open) {
  await open("connections");
  await link(page, "checkout").click();
  await see(page, ".card > header", /^Clientopen$/);
  await open("overview");
  assert.doesNotMatch(await page.innerText("main"), /Doctor/);
  await go(page, "n1", "connections", { server: "n2" });
  await logIn(page, "admin");
  await seeRow(page, "pricing");
  await button(page, "Log out").click();
  await field(page, "Password").waitFor();
  assert.equal(await row(page, "pricing").count(), 0);
}

await run(async () => {
  await order("single all");
  await check("shows a single server", "single", desktop, showsASingleServer);
  await check("says that JetStream waits for the cluster", "n1", desktop, saysThatJetStreamWaits);
  await order("form all");
  await check("counts only the traffic of clients", "n1-own", desktop, as("admin", "login", countsOnlyClients));
  await check("opens with the history", "n1", desktop, opensWithTheHistory);
  await check("adds up any servers", "n1", desktop, addsUpAnyServers);
  await check("shows all that a visitor sees", "n1-own", desktop, as("admin", "login", showsAllThatAVisitorSees));
  await check("shows a chosen server", "n1-own", desktop, as("admin", "streams", showsAChosenServer));
  await check("finds the planted troubles", "n1-own", desktop, as("admin", "login", findsThePlantedTroubles));
  await check("shows a tenant only its transforms", "n1-own", desktop, as("app", "transforms", showsATenantOnlyItsOwn));
  await check("traces as a restricted user", "n1-own", desktop, as("clerk", "trace", tracesAsTheUser));
  await check("traces a message", "n1-own", desktop, as("app", "trace", tracesAMessage));
  await check("closes a connection", "n1-own", desktop, as("admin", "connections", closesAConnection));
  await check("offers a visitor no action", "n1", desktop, offersAVisitorNoAction);
});
