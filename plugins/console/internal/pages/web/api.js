/** @import {Endpoints} from "../documents.js" */

/** @typedef {Record<string, string | number | undefined>} Query */

const timeoutSeconds = 10;

/**
 * Returns the query string of the parameters that are set.
 * @param {Query} query
 */
export function encodeQuery(query) {
  const set = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  return set.length === 0 ? "" : `?${new URLSearchParams(set.map(([name, value]) => [name, String(value)]))}`;
}

/**
 * Reads a monitoring endpoint. The message of a failure is meant for the operator.
 * @template {keyof Endpoints} E
 * @param {E} endpoint
 * @param {Query} query
 * @returns {Promise<Endpoints[E]>}
 */
export async function get(endpoint, query = {}) {
  // The origin has no credentials, which fetch would refuse if the page was opened with them.
  const url = new URL(`../${endpoint}${encodeQuery(query)}`, location.origin + location.pathname);
  const signal = AbortSignal.timeout(timeoutSeconds * 1000);
  let response, text;
  try {
    response = await fetch(url, { signal, cache: "no-store" });
    text = await response.text();
  } catch (cause) {
    throw new Error(signal.aborted ? `no response within ${timeoutSeconds} seconds` : "no connection", { cause });
  }
  const type = response.headers.get("Content-Type") ?? "";
  // An unhealthy server answers /healthz with an error status and a document.
  if (type.startsWith("application/json") && (response.ok || endpoint === "healthz")) return JSON.parse(text);
  const detail = type.startsWith("text/plain") ? `: ${text.trim().slice(0, 300)}` : " and no JSON";
  throw new Error(`/${endpoint} responded with status ${response.status}${detail}`);
}
