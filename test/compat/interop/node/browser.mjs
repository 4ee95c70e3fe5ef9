// Runs nats.js in headless Chromium. Arguments: the browser's path, the WebSocket URL, and the port for the page.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { build } from "esbuild";
import { chromium } from "playwright-core";

const [executablePath, servers, port] = process.argv.slice(2);
const { outputFiles } = await build({
  stdin: { contents: 'export * from "@nats-io/nats-core"; export * from "@nats-io/kv";', resolveDir: "." },
  bundle: true,
  globalName: "nats",
  write: false,
});
const site = createServer((request, response) => {
  response.setHeader("Set-Cookie", "token=secret; HttpOnly");
  response.end(request.url === "/nats.js" ? outputFiles[0].text : '<!doctype html><script src="/nats.js"></script>');
}).listen(Number(port), "127.0.0.1");
await once(site, "listening");

// exchange runs in the page.
async function exchange(servers) {
  const { wsconnect, Kvm } = globalThis.nats;
  const nc = await wsconnect({ servers });
  nc.subscribe("echo", { callback: (_, m) => m.respond(m.data) });
  const echoed = [];
  for (const text of ["", "hello", Array.from({ length: 150_000 }, (_, i) => i).join()]) {
    echoed.push((await nc.request("echo", text, { timeout: 30_000 })).string() === text);
  }
  const bucket = await new Kvm(nc).create("page");
  await bucket.put("colour", "blue");
  const stored = (await bucket.get("colour")).string();
  await nc.drain();
  return { echoed, stored };
}

const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
try {
  const page = await browser.newPage();
  await page.goto(`http://127.0.0.1:${port}/`);
  assert.deepEqual(await page.evaluate(exchange, servers), { echoed: [true, true, true], stored: "blue" });
  await page.goto(`http://localhost:${port}/`); // another origin
  await assert.rejects(page.evaluate(exchange, servers));
} finally {
  await browser.close();
  site.close();
}
