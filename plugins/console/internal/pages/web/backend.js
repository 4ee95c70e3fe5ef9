// Requests to the console's own API, which acts as the user who has logged in.

import { encodeQuery } from "./api.js";

/** @import {Paths} from "../backend.js" */
/** @import {Query} from "./api.js" */

const readSeconds = 60;
const actionSeconds = 180;

export class RequestError extends Error {
  /**
   * @param {string} message
   * @param {number} status 0 without a response
   */
  constructor(message, status) {
    super(message);
    this.status = status;
  }
}

/**
 * The origin has no credentials, which fetch would refuse if the page was opened with them.
 * @param {string} path
 * @param {Query} query
 */
export function urlOf(path, query = {}) {
  return new URL(`api/${path}${encodeQuery(query)}`, location.origin + location.pathname).href;
}

/**
 * Returns a successful response. The message of a failure is meant for the user.
 * @param {string} url
 * @param {RequestInit} options
 */
export async function request(url, options) {
  let response;
  try {
    response = await fetch(url, { cache: "no-store", ...options });
  } catch {
    throw new RequestError(options.signal?.aborted ? "no response in time" : "no connection to the server", 0);
  }
  if (response.ok) return response;
  const document = await response.json().catch(() => undefined);
  throw new RequestError(document?.error ?? `the server responded with status ${response.status}`, response.status);
}

/**
 * @template {keyof Paths} P
 * @param {P} path
 * @param {Query} query
 * @param {AbortSignal} [signal]
 * @returns {Promise<Paths[P]>}
 */
export async function read(path, query = {}, signal) {
  const timeout = AbortSignal.timeout(readSeconds * 1000);
  const response = await request(urlOf(path, query), { signal: signal ? AbortSignal.any([signal, timeout]) : timeout });
  return response.json();
}

/**
 * @param {string} path
 * @param {object} body
 * @param {string} csrfToken empty for a login
 */
export async function post(path, body, csrfToken = "") {
  const response = await request(urlOf(path), {
    method: "POST",
    headers: { "Content-Type": "application/json", "Trellis-Csrf-Token": csrfToken },
    body: JSON.stringify(body),
    signal: AbortSignal.timeout(actionSeconds * 1000),
  });
  return response.json();
}
