// Checks that the console's actions and figures say what happens. consoletruth_test.go describes the servers.
import { button, check, go, link, logIn, order, row, run, see, seeRow } from "./console-browser.mjs";

const desktop = { posts: true, viewport: { width: 1280, height: 800 } };

const as = (server, user, view, params, steps) => async (page) => {
  await go(page, server, view, params);
  await logIn(page, user);
  await steps(page);
};

async function sendAgain(page) {
  const letter = page.locator("[aria-label='Dead letters'] details", { hasText: "declined" });
  await letter.locator("summary").click();
  await button(letter, "Send again…").click();
  await button(page.getByRole("dialog"), "Send again").click();
}

async function sendsOnlyWhatArrivesUnchanged(page) {
  await sendAgain(page);
  await see(page, "[role=alert]", /"cents" would change the message a second time/);
  await go(page, "n1-own", "consumer", { stream: "JOBS", consumer: "worker" });
  await see(page, ".heading", "JOBS");
  await sendAgain(page);
  await see(page, ".toast", "Stored as message 3 of stream JOBS");
  await see(page, "[aria-label='Dead letters'] .badge", "sent again");
}

async function tracesTheWholeWay(page) {
  const values = { subject: "checkout", payload: '{"total": 1}', headers: "Nats-Msg-Id: 1" };
  for (const [name, value] of Object.entries(values)) await page.fill(`[name=${name}]`, value);
  await button(page, "Trace").click();
  await see(page, ".server", /checkout.*Mappingorders\.new.*centsreplacedto orders\.cents/);
  await see(page, ".stop", "would publish 1 message on audit.orders");
  await see(page, ".stop", "StreamORDERSduplicate");
  await see(page, ".way", "It would reach 0 streams");
}

async function countsLiveKeysAndForgetsThem(page) {
  await row(page, "settings").getByRole("cell", { name: "2", exact: true }).waitFor();
  await link(page, "settings").click();
  await see(page, "main", "confidential");
  await button(page, "Freeze view").click();
  const other = await page.context().newPage();
  await go(other, "n1-own", "buckets");
  await button(other, "Log out").click();
  await other.close();
  await page.locator("main", { hasText: "confidential" }).waitFor({ state: "detached" });
}

async function explainsAFailedDownload(page) {
  await seeRow(page, "report");
  await button(page, "Freeze view").click();
  await order("delete report");
  await link(page, "Download report").click();
  await see(page, ".toast", /Not downloaded.*has no object "report"/);
}

async function judgesRecentMessages(page) {
  await see(page, ".badge", "All is well");
  await order("publish -1");
  const hint = page.locator(".notice", { hasText: /cents .*passes few: a negative total/ });
  await hint.waitFor();
  await order("publish 1");
  await hint.waitFor({ state: "detached" });
  await order("stop database");
  await findsTheBackend("n1")(page);
}

const findsTheBackend = (server) => async (page) => {
  await order(`login ${server}`);
  await see(page, ".findings li", /auth:sql (has failed on every login|fails for the logins)/);
};

await run(async () => {
  const orders = { stream: "ORDERS", consumer: "worker" };
  for (const [name, server, user, view, params, steps] of [
    ["sends again only what arrives unchanged", "n1-own", "app", "consumer", orders, sendsOnlyWhatArrivesUnchanged],
    ["traces the whole way", "n1-own", "app", "trace", {}, tracesTheWholeWay],
    ["counts live keys, and forgets them", "n1-own", "app", "buckets", {}, countsLiveKeysAndForgetsThem],
    ["explains a failed download", "n1-own", "app", "object-bucket", { bucket: "files" }, explainsAFailedDownload],
    ["judges recent messages, and finds a database", "n1-own", "admin", "overview", {}, judgesRecentMessages],
    ["finds a database that hangs", "hanging-own", "admin", "overview", {}, findsTheBackend("hanging")],
  ]) {
    await check(name, server, desktop, as(server, user, view, params, steps));
  }
});
