// Uses the page of examples/shop in headless Chromium as two customers, while the Go test restarts the servers.
import assert from "node:assert/strict";
import { ask, close } from "./chromium.mjs";
import { resultOf, shownResults, signUp, status } from "./shop-page.mjs";

let orders = 0;

/** Checks that a page shows each of its own results once, and no others. */
async function expectResults({ page, results }) {
  await page.getByText(results[0]).waitFor();
  assert.deepEqual(await shownResults(page), results);
}

async function buy(customer, item, country = "Germany", region = "eu") {
  orders++;
  customer.results.unshift(resultOf(orders, item, region));
  await customer.page.getByLabel("Deliver to").selectOption(country);
  await customer.page.getByRole("button", { name: `Order ${item}` }).click();
  await expectResults(customer);
}

try {
  const ann = { page: await signUp("Ann"), results: [] };
  const bob = { page: await signUp("Bob"), results: [] };
  await buy(ann, "tea", "Japan", "world");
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
  await buy(ann, "coffee", "United States", "us");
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
  await close();
}
