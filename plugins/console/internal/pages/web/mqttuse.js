// Whether the user's account uses MQTT. The console's own port has no /varz, and the MQTT listener may be on another
// server, so the evidence is the stream that the account's first MQTT client creates.

import { read, RequestError } from "./backend.js";
import { redraw } from "./page.js";

class MQTTUse {
  /** @type {"unknown" | "asking" | "found" | "forbidden"} */
  #state = "unknown";
  #abort = new AbortController();

  get found() {
    return this.#state === "found";
  }

  /** Looks for the stream, until it is found or the user may not read it. */
  async refresh() {
    if (this.#state !== "unknown") return;
    this.#state = "asking";
    const { signal } = this.#abort;
    try {
      await read("stream", { stream: "$MQTT_sess" }, signal);
      if (signal.aborted) return;
      this.#state = "found";
      redraw();
    } catch (error) {
      if (signal.aborted) return;
      const forbidden = error instanceof RequestError && error.status === 403;
      this.#state = forbidden ? "forbidden" : "unknown";
    }
  }

  clear() {
    this.#abort.abort();
    this.#abort = new AbortController();
    this.#state = "unknown";
  }
}

export const mqttUse = new MQTTUse();
