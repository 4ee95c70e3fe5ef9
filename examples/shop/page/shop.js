// The page asks the backend only who is signed in. Orders and results go to and from the broker, with the cookie.

/** @typedef {{ name: string, api: string }} Session */
/** @typedef {{ order: number, item: string, region: string, paid: boolean, cents: number }} Result */

const retryMilliseconds = 1000;

let api = "";
let lastEventId = "0";
/** @type {EventSource | undefined} */
let news;

/** @param {string} id */
const element = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** @returns {Promise<void>} */
const pause = () => new Promise((resolve) => setTimeout(resolve, retryMilliseconds));

/**
 * Repeats a request until the outcome is known.
 * @param {string} url
 * @param {RequestInit} [options]
 * @returns {Promise<Response>}
 */
async function persist(url, options) {
  for (;;) {
    const response = await fetch(url, options).catch(() => undefined);
    if (response && response.status < 500) return response;
    await pause();
  }
}

/** Shows the form or the counter, whichever the session calls for. */
async function start() {
  const response = await persist("session");
  news?.close();
  element("sign-up").hidden = response.ok;
  element("counter").hidden = !response.ok;
  if (!response.ok) {
    lastEventId = "0";
    element("results").replaceChildren();
    return;
  }
  /** @type {Session} */
  const session = await response.json();
  api = session.api;
  element("name").textContent = session.name;
  follow();
}

/** Reads the customer's stream from where the page has left it. */
function follow() {
  const source = new EventSource(`${api}/v1/streams/NEWS/events?after=${lastEventId}`, { withCredentials: true });
  news = source;
  source.addEventListener("open", () => {
    showStatus("Connected");
  });
  for (const name of ["message", "gap", "problem"]) {
    source.addEventListener(name, (event) => {
      lastEventId = event.lastEventId || lastEventId;
    });
  }
  source.addEventListener("message", (event) => show(JSON.parse(JSON.parse(event.data).data)));
  source.addEventListener("error", () => {
    showStatus("Reconnecting");
    // The browser resumes by itself, except after an error status: a proxy's 502, or 401 for a removed customer.
    if (source.readyState === EventSource.CLOSED) setTimeout(start, retryMilliseconds);
  });
}

/** @param {"Connected" | "Reconnecting"} status */
function showStatus(status) {
  element("status").textContent = status;
  element("status").className = status.toLowerCase();
}

/** @param {Result} result */
function show(result) {
  const line = document.createElement("li");
  const outcome = result.paid ? `paid €${(result.cents / 100).toFixed(2)}` : "not in stock";
  for (const text of [`Order ${result.order}`, result.item, result.region, outcome]) {
    const cell = document.createElement("span");
    cell.textContent = text;
    line.append(cell, " ");
  }
  element("results").prepend(line);
}

/** @param {Response} response */
async function report(response) {
  const text = await response.text();
  element("problem").textContent = response.ok ? "" : text;
}

element("order").addEventListener("submit", async (event) => {
  event.preventDefault();
  const item = /** @type {HTMLButtonElement} */ (event.submitter).value;
  // With this key, a repeated request stores the order once. Without TLS, a page has no crypto.randomUUID.
  const key = crypto.getRandomValues(new Uint32Array(4)).join("-");
  const headers = { "Content-Type": "application/json", "Idempotency-Key": key };
  const country = /** @type {HTMLSelectElement} */ (element("country")).value;
  const body = JSON.stringify({ item, country });
  await report(await persist(`${api}/v1/store/orders.new`, { method: "POST", credentials: "include", headers, body }));
});

element("sign-up").addEventListener("submit", async (event) => {
  event.preventDefault();
  const name = String(new FormData(/** @type {HTMLFormElement} */ (event.target)).get("name"));
  await report(await fetch("session", { method: "POST", body: new URLSearchParams({ name }) }));
  await start();
});

element("leave").addEventListener("click", async () => {
  await report(await persist("session", { method: "DELETE" }));
  await start();
});

void start();
