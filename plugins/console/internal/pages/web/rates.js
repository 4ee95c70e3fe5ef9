// The endpoints report totals. Rates are their differences over the server's own clock.

/** @import {Varz} from "../documents.js" */

/** Samples that are closer than this, as after a click, would give noisy rates. */
const minSeconds = 1;

export const historySeconds = 600;

/** @param {string} time in RFC 3339 */
function seconds(time) {
  return Date.parse(time) / 1000;
}

/** The rates of the counters that are on the screen. */
export class Rates {
  /** @type {Map<string, {total: number, time: number, rate?: number}>} */
  #current = new Map();
  #previous = this.#current;

  /** Forgets the counters that have not been read since the last call. */
  sweep() {
    [this.#previous, this.#current] = [this.#current, new Map()];
  }

  /**
   * Returns the increase per second, or undefined for a counter that is new or has been reset.
   * @param {string} key
   * @param {number} total
   * @param {string} now the time of the document
   */
  of(key, total, now) {
    const time = seconds(now);
    let sample = this.#current.get(key) ?? this.#previous.get(key);
    if (!sample || total < sample.total || time < sample.time) sample = { total, time };
    else if (time - sample.time >= minSeconds) {
      sample = { total, time, rate: (total - sample.total) / (time - sample.time) };
    }
    this.#current.set(key, sample);
    return sample.rate;
  }
}

/** @typedef {"in_msgs" | "out_msgs" | "in_bytes" | "out_bytes" | "connections" | "cpu" | "mem" | "stored"} Metric */

/** The recent samples of /varz. A sample without values is a gap in the charts. */
export class History {
  /** @type {{time: number, values: Partial<Record<Metric, number>>}[]} */
  samples = [];
  #rates = new Rates();

  /** @param {Varz} varz */
  add(varz) {
    const time = seconds(varz.now);
    const last = this.samples.at(-1);
    if (last && time >= last.time && time - last.time < minSeconds) return;
    const stats = varz.jetstream.stats;
    /** @type {Partial<Record<Metric, number>>} */
    const values = { connections: varz.connections, cpu: varz.cpu, mem: varz.mem };
    if (stats) values.stored = stats.memory + stats.storage;
    for (const name of /** @type {const} */ (["in_msgs", "out_msgs", "in_bytes", "out_bytes"])) {
      values[name] = this.#rates.of(name, varz[name], varz.now);
    }
    this.samples = [...this.samples.filter((s) => s.time < time && s.time >= time - historySeconds), { time, values }];
  }

  /** Ends the lines, because the next sample does not continue them. */
  interrupt() {
    const last = this.samples.at(-1);
    if (last?.values.mem !== undefined) this.samples = [...this.samples, { time: last.time + 0.001, values: {} }];
    this.#rates = new Rates();
  }

  /** @param {Metric} metric */
  latest(metric) {
    return this.samples.at(-1)?.values[metric];
  }
}
