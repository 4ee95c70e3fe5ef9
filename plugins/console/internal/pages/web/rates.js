// The endpoints report totals. Rates are their differences over the server's own clock.

/** Samples that are closer than this, as after a click, would give noisy rates. */
const minSeconds = 1;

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
    if (Number.isNaN(time)) return undefined;
    let sample = this.#current.get(key) ?? this.#previous.get(key);
    if (!sample || total < sample.total || time < sample.time) sample = { total, time };
    else if (time - sample.time >= minSeconds) {
      sample = { total, time, rate: (total - sample.total) / (time - sample.time) };
    }
    this.#current.set(key, sample);
    return sample.rate;
  }
}
