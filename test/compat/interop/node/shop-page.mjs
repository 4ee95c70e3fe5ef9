// Uses the page of examples/shop, for the scripts that test it.
import { open } from "./chromium.mjs";

const prices = { tea: "4.50", coffee: "7.00", cocoa: "5.20" };

export const items = Object.keys(prices);

/** Returns the page of a new customer. */
export async function signUp(name) {
  const page = await open({ width: 640, height: 500 });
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
