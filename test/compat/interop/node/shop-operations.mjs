// Customers keep ordering on the page of examples/shop, while the Go test changes and restarts what runs it.
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { ask, close, patience } from "./chromium.mjs";
import { items, resultOf, shownResults, signUp } from "./shop-page.mjs";

const ordersBetweenSteps = 3;
const millisecondsBetweenOrders = 200; // limits the load; no step depends on it
const everyone = [];
let failure;

/** The regions that orders from Japan have had. All before the index `current` are over. */
const japan = { regions: ["world"], current: 0 };

/** Waits until `lack` returns nothing. */
async function until(lack) {
  const deadline = Date.now() + patience;
  for (;;) {
    if (failure) throw failure;
    const missing = await lack();
    if (!missing) return;
    assert.ok(Date.now() < deadline, missing);
    await pause(50);
  }
}

class Customer {
  /** @type {"ordering" | "removed" | "finished"} */
  state = "ordering";
  /** For each acknowledged order, the lines that may show its result. */
  orders = new Map();

  static async signUp(name, country, region) {
    const customer = Object.assign(new Customer(), { name, region, page: await signUp(name) });
    await customer.page.getByLabel("Deliver to").selectOption(country);
    customer.done = customer.keepOrdering().catch((error) => (failure ??= error));
    everyone.push(customer);
    return customer;
  }

  async keepOrdering() {
    while (this.state !== "finished") {
      await this.order(items[this.orders.size % items.length]);
      await pause(millisecondsBetweenOrders);
    }
  }

  /** The page repeats an order by itself until the response is final. */
  async order(item) {
    const since = japan.current;
    const [response] = await Promise.all([
      this.page.waitForResponse((r) => r.url().includes("/v1/store/") && r.status() < 500),
      this.page.locator(`button[value=${item}]`).dispatchEvent("click"),
    ]);
    if (this.state === "removed" && response.status() === 401) {
      this.state = "finished";
      return;
    }
    const body = await response.text();
    assert.equal(response.status(), 200, `${this.name}: ${body}`);
    const { seq } = JSON.parse(body);
    assert.ok(!everyone.some((c) => c.orders.has(seq)), `two orders have the number ${seq}`);
    const regions = this.region ? [this.region] : japan.regions.slice(since);
    this.orders.set(seq, regions.map((region) => resultOf(seq, item, region)));
  }

  /** Waits until the page shows the results of the orders so far. */
  async awaitResults() {
    const orders = [...this.orders];
    await until(async () => {
      const shown = new Set(await shownResults(this.page));
      const missing = orders.filter(([, lines]) => !lines.some((line) => shown.has(line)));
      return missing.length > 0 && `${this.name} lacks ${missing.map(([, lines]) => lines[0])} in ${[...shown]}`;
    });
  }

  /** Checks that the page shows each of her results once, and nothing else. */
  async checkPage() {
    await this.awaitResults();
    const shown = await shownResults(this.page);
    const ordered = [...this.orders.keys()];
    assert.equal(shown.length, ordered.length, `${this.name} has ordered ${ordered}, and sees ${shown}`);
  }
}

const ordering = () => everyone.filter((customer) => customer.state === "ordering");

/** Waits until each customer has had further orders acknowledged. */
async function awaitOrders(count = ordersBetweenSteps) {
  const targets = ordering().map((customer) => [customer, customer.orders.size + count]);
  for (const [customer, target] of targets) {
    await until(() => customer.orders.size < target && `no order of ${customer.name} is acknowledged`);
  }
}

/** Lets the Go test take a step, and then waits for new orders and their results. */
async function step(command) {
  await ask(command);
  await awaitOrders();
  for (const customer of ordering()) await customer.awaitResults();
}

/** Takes a step that gives orders from Japan another region. Only those that overlap it may have either. */
async function changeRegion(command, region) {
  japan.regions.push(region);
  await ask(command);
  japan.current++;
  await awaitOrders();
}

try {
  await Customer.signUp("Ann", "Japan");
  const bob = await Customer.signUp("Bob", "Germany", "eu");
  await awaitOrders();
  await Customer.signUp("Cleo", "United States", "us");
  await awaitOrders();

  bob.state = "removed";
  await step("remove Bob");
  await until(() => bob.state !== "finished" && "Bob can still order");
  await bob.page.getByLabel("Your name").waitFor();

  await changeRegion("deploy asia", "asia");
  await changeRegion("deploy pacific", "pacific");
  await changeRegion("rollback japan", "asia");
  await step("limit 5000");
  await step("swap sqlite");

  await ask("stop-billing now");
  await awaitOrders(10);
  await step("start-billing now");

  for (const server of ["n0", "n1", "n2"]) {
    await ask(`stop ${server}`);
    await awaitOrders();
    await step(`start ${server}`);
  }
  await step("kill-leader ORDERS");
  await Customer.signUp("Dan", "France", "eu");
  await awaitOrders();
  await step("revive it");

  const remaining = ordering();
  for (const customer of remaining) customer.state = "finished";
  await Promise.all(everyone.map((customer) => customer.done));
  await ask(`audit ${everyone.flatMap((customer) => [...customer.orders.keys()])}`);
  for (const customer of remaining) {
    await customer.checkPage();
    await customer.page.reload(); // reads her stream from its start
    await customer.checkPage();
  }
  console.log("done");
} finally {
  for (const customer of everyone) customer.state = "finished";
  await close();
}
