// Opens the page of docs/guides/applications/browser.md, while the Go test follows that guide.
import assert from "node:assert/strict";
import { ask, close, open } from "./chromium.mjs";

try {
  const page = await open();
  const lines = page.getByRole("listitem");
  for (const count of [1, 2]) {
    await ask("publish news");
    await lines.nth(count - 1).waitFor();
    await ask("restart server");
  }
  await ask("remove session");
  await page.waitForFunction("source.readyState === EventSource.CLOSED");
  assert.deepEqual(await lines.allTextContents(), ["Your order has shipped", "Your order has shipped"]);
  console.log("done");
} finally {
  await close();
}
