// The health of the whole cluster and doctor's findings, which only the system account can ask for.

import { read } from "./backend.js";
import { redraw } from "./page.js";
import { messageOf } from "./session.js";

/** @import {Paths} from "../backend.js" */

/**
 * A check that visits every stream on every server, and so is repeated less often than a view.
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
   */
  constructor(path, milliseconds, failed) {
    this.path = path;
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
    const result = await read(this.path, {}, signal).catch((error) => this.failed(messageOf(error)));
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

/**
 * Returns what doctor says of one thing, such as "store:main", unless that serves.
 * @param {string} name
 * @param {string} server
 */
export function troubleOf(name, server) {
  return doctor.current?.rows.find((f) => f.name === name && f.server === server && f.state !== "serving");
}
