// What the console knows about its server, across views.

import { get } from "./api.js";
import { Rates } from "./rates.js";

/** @import {Healthz, Varz} from "../documents.js" */

/** A health check visits every stream, so it is repeated less often than /varz. */
const healthMilliseconds = 6000;
const healthLifetimeMilliseconds = 20_000;

/** @param {unknown} error */
export function messageOf(error) {
  return error instanceof Error ? error.message : String(error);
}

export class Session {
  /** @type {Varz | undefined} the latest that was received */
  varz;
  /** @type {string | undefined} why the latest request for /varz failed */
  failure;
  /** @type {{before: Varz, after: Varz} | undefined} the latest change of the server's ID, until it is dismissed */
  restart;
  rates = new Rates();
  /** @type {Healthz | undefined} */
  #health;
  #healthDue = 0;
  #healthReceivedAt = 0;

  /** The result of the latest health check, unless it is too old. */
  get health() {
    return performance.now() - this.#healthReceivedAt < healthLifetimeMilliseconds ? this.#health : undefined;
  }

  /** Reads /varz, and returns undefined if the server cannot be reached. */
  async poll() {
    let varz;
    try {
      varz = await get("varz");
    } catch (error) {
      this.failure = messageOf(error);
      this.#interrupt();
      return undefined;
    }
    if (this.varz && this.varz.server_id !== varz.server_id) {
      this.restart = { before: this.varz, after: varz };
      this.#interrupt();
    }
    [this.varz, this.failure] = [varz, undefined];
    return varz;
  }

  async checkHealth() {
    if (performance.now() < this.#healthDue) return;
    this.#healthDue = performance.now() + healthMilliseconds;
    this.#health = await get("healthz").catch((error) => ({ status: "error", error: messageOf(error) }));
    this.#healthReceivedAt = performance.now();
  }

  #interrupt() {
    [this.rates, this.#health, this.#healthDue] = [new Rates(), undefined, 0];
  }
}
