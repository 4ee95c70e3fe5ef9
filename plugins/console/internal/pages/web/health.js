// The health of the whole cluster, which only the system account can ask for.

import { read } from "./backend.js";
import { redraw } from "./page.js";
import { messageOf } from "./session.js";

/** @import {ClusterHealth} from "../backend.js" */

/** A check visits every stream on every server. */
const intervalMilliseconds = 6000;
/** An older result says nothing about the present. */
const lifetimeMilliseconds = 20_000;

class ClusterCheck {
  /** @type {ClusterHealth | undefined} */
  #result;
  #receivedAt = 0;
  /** @type {AbortController | undefined} of the check in progress */
  #running;

  /** The latest result, unless it is too old. */
  get current() {
    return performance.now() - this.#receivedAt < lifetimeMilliseconds ? this.#result : undefined;
  }

  async refresh() {
    if (this.#running || (this.#result && performance.now() - this.#receivedAt < intervalMilliseconds)) return;
    this.#running = new AbortController();
    const { signal } = this.#running;
    /** @type {ClusterHealth} */
    const result = await read("cluster/health", {}, signal).catch((error) => {
      return { status: "unknown", online: 0, unchecked: [messageOf(error)] };
    });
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

export const clusterCheck = new ClusterCheck();
