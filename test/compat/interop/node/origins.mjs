// Calls the HTTP API from listed and foreign pages in headless Chromium. Arguments: the browser's path, and as JSON the
// ports of the pages and of three servers: one without logins, one with a token, and one with TLS.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, request } from "node:http";
import { pipeline } from "node:stream";
import { chromium } from "playwright-core";

const ports = JSON.parse(process.argv[3]);
// The site passes /v1 on to a server with all its headers, so that server sees what it would under a rebound name.
let upstream = ports.open;
const site = createServer((incoming, outgoing) => {
  if (!incoming.url.startsWith("/v1/")) {
    outgoing.setHeader("Content-Type", "text/html").end("<!doctype html>");
    return;
  }
  const { url: path, method, headers } = incoming;
  const passed = request({ host: "127.0.0.1", port: upstream, path, method, headers }, (response) =>
    pipeline(response, outgoing.writeHead(response.statusCode, response.headers), () => {}),
  );
  incoming.pipe(passed);
});
await once(site.listen(Number(ports.page), "127.0.0.1"), "listening");
const shop = `http://www.shop.example:${ports.page}/`;
const policies = ["", "no-referrer"];

// These run in a page.
function embed([tag, src, referrerPolicy]) {
  document.body.append(Object.assign(document.createElement(tag), { referrerPolicy, src }));
}

async function statusOf([url, options]) {
  return (await fetch(url, options)).status;
}

/** Opens several EventSources, publishes a message, and returns what each has received. */
async function roundTrip([api, count]) {
  const open = () => new EventSource(`${api}/v1/subscribe/a`, { withCredentials: true });
  const sources = Array.from({ length: count }, open);
  const next = (source, name) =>
    new Promise((resolve, reject) => {
      source.addEventListener(name, resolve);
      source.addEventListener("error", () => reject(new Error("the EventSource has failed")));
    });
  await Promise.all(sources.map((source) => next(source, "open")));
  const messages = Promise.all(sources.map((source) => next(source, "message")));
  await fetch(`${api}/v1/publish/a`, { method: "POST", body: "hello", credentials: "include" });
  return (await messages).map((event) => JSON.parse(event.data).data);
}

async function foreignPageCannotJoinAQueueGroup(page) {
  await page.goto(`http://foreign.example:${ports.page}/`);
  const jobs = `http://api.shop.example:${ports.open}/v1/subscribe/jobs?queue=workers`;
  for (const policy of policies) {
    const url = `${jobs}&policy=${policy}`;
    const [frame] = await Promise.all([page.waitForResponse(url), page.evaluate(embed, ["iframe", url, policy])]);
    assert.equal(frame.status(), 403, `a frame with the policy "${policy}"`);
  }
  const nobody = await fetch(`http://127.0.0.1:${ports.open}/v1/request/jobs`, { method: "POST" });
  assert.equal(nobody.status, 503);
}

async function reboundNameCannotReadAKey(page) {
  for (const [name, want] of Object.entries({ "rebound.example": 403, "www.shop.example": 200, "127.0.0.1": 200 })) {
    await page.goto(`http://${name}:${ports.page}/`);
    for (const referrerPolicy of policies) {
      const headers = { "User-Agent": "curl/8", "Accept-Language": "", "X-Forwarded-For": "127.0.0.1" };
      assert.equal(await page.evaluate(statusOf, ["/v1/kv/b/k", { referrerPolicy, headers }]), want, name);
      for (const Authorization of ["Bearer x", `Basic ${btoa("x:y")}`]) {
        const options = { referrerPolicy, headers: { Authorization } };
        assert.equal(await page.evaluate(statusOf, ["/v1/kv/b/k", options]), want, `${name} with ${Authorization}`);
      }
    }
  }
}

async function cookieLogsInOnlyListedPages(page) {
  const api = `http://api.shop.example:${ports.cookies}`;
  const post = [`${api}/v1/publish/a`, { method: "POST", credentials: "include" }];
  await page.goto(shop);
  assert.equal(await page.evaluate(statusOf, post), 401);
  await page.evaluate(() => (document.cookie = "session=secret; domain=shop.example"));
  assert.deepEqual(await page.evaluate(roundTrip, [api, 1]), ["hello"]);
  upstream = ports.cookies;
  assert.deepEqual(await page.evaluate(roundTrip, ["", 1]), ["hello"]);
  await page.goto(`http://blog.shop.example:${ports.page}/`); // of the same site, so the browser sends the cookie
  await assert.rejects(page.evaluate(roundTrip, [api, 1]), /has failed/);
}

async function manyEventSourcesShareOneConnection(page) {
  await page.goto(shop);
  const received = await page.evaluate(roundTrip, [`https://api.shop.example:${ports.secure}`, 20]);
  assert.deepEqual(received, Array(20).fill("hello"));
}

const args = ["--disable-gpu", "--disable-quic", "--ignore-certificate-errors"];
args.push("--no-proxy-server", "--host-resolver-rules=MAP *.example 127.0.0.1");
const browser = await chromium.launch({ executablePath: process.argv[2], args });
try {
  for (const check of [
    foreignPageCannotJoinAQueueGroup,
    reboundNameCannotReadAKey,
    cookieLogsInOnlyListedPages,
    manyEventSourcesShareOneConnection,
  ]) {
    const page = await browser.newPage();
    page.setDefaultTimeout(120_000);
    await check(page);
    await page.close();
    console.log(`ok ${check.name}`);
  }
  console.log("done");
} finally {
  await browser.close();
  site.close();
}
