// Checks of the whole cluster, which only the system account can ask for: health, doctor's findings and transforms.

import { read } from "./backend.js";
import { redraw } from "./page.js";
import { messageOf } from "./session.js";

/** @import {Finding, Paths} from "../backend.js" */
/** @import {Query} from "./api.js" */

/**
 * A check that visits every stream or transform on every server, and so is repeated less often than a view.
 * @template {keyof Paths} P
 */
class Check {
  /** @type {Paths[P] | undefined} */
  #result;
  #receivedAt = 0;
  /** @type {AbortController | undefined} of the check in progress */
  #running;

  /**
   * @param {P} path
   * @param {{interval: number, lifetime: number}} milliseconds an older result says nothing about the present
   * @param {(reason: string) => Paths[P]} failed returns the result of a check that could not be made
   * @param {Query} query
   */
  constructor(path, milliseconds, failed, query = {}) {
    this.path = path;
    this.query = query;
    this.milliseconds = milliseconds;
    this.failed = failed;
  }

  /** The latest result, unless it is too old. */
  get current() {
    return performance.now() - this.#receivedAt < this.milliseconds.lifetime ? this.#result : undefined;
  }

  async refresh() {
    if (this.#running || (this.#result && performance.now() - this.#receivedAt < this.milliseconds.interval)) return;
    this.#running = new AbortController();
    const { signal } = this.#running;
    const result = await read(this.path, this.query, signal).catch((error) => this.failed(messageOf(error)));
    if (signal.aborted) return;
    this.#running = undefined;
    this.#result = result;
    this.#receivedAt = performance.now();
    redraw();
  }

  clear() {
    this.#running?.abort();
    this.#running = undefined;
    this.#result = undefined;
  }
}

export const clusterCheck = new Check("cluster/health", { interval: 6000, lifetime: 20_000 }, (reason) => {
  return { status: "unknown", online: 0, unchecked: [reason] };
});

export const doctor = new Check("cluster/findings", { interval: 10_000, lifetime: 30_000 }, (reason) => {
  return { total: 0, rows: [], warnings: [reason] };
});

export const transformCheck = new Check(
  "transforms",
  { interval: 10_000, lifetime: 30_000 },
  (reason) => ({ total: 0, rows: [], warnings: [reason] }),
  { all: "true" },
);

/** @param {Finding} f */
export function needsAttention(f) {
  return f.state !== "serving" || Boolean(f.warning);
}

/**
 * Returns doctor's warning that an authenticator has failed on a server, and has not been used there since.
 * @param {string} name
 * @param {string} server
 */
export function doubtOf(name, server) {
  const own = doctor.current?.rows.filter((f) => f.name === `auth:${name}` && f.server === server);
  return own?.find((f) => f.summary?.startsWith("is in an unknown state"));
}

/**
 * Returns what doctor says of one thing, such as "store:main", unless that serves.
 * @param {string} name
 * @param {string} server
 */
export function troubleOf(name, server) {
  return doctor.current?.rows.find((f) => f.name === name && f.server === server && f.state !== "serving");
}
