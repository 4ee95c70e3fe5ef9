// The lines of the charts. They come from each server's ring of samples, to which every refresh adds one.

import { sum } from "./format.js";

/** @import {Sample, Varz} from "../documents.js" */
/** @import {Report, Source} from "./source.js" */

export const historySeconds = 3600;
/** The distance of the points, and the time over which each rate is averaged. */
const stepSeconds = 10;
/** A shorter time would give a noisy rate. */
const minSeconds = 1;

const counters = /** @type {const} */ (["in_msgs", "out_msgs", "in_bytes", "out_bytes", "from_servers", "to_servers"]);
const gauges = /** @type {const} */ (["connections", "cpu", "mem", "stored"]);

/** @typedef {(typeof counters)[number] | (typeof gauges)[number]} Metric a counter stands for its rate */
/** @typedef {{time: number, values: Partial<Record<Metric, number>>}} Point one without values is a gap */

/**
 * Returns the present sample of a server that has no ring.
 * @param {Varz} varz
 * @returns {Sample}
 */
function sampleOf(varz) {
  const { stats } = varz.jetstream;
  return {
    at: (Date.parse(varz.now) - Date.parse(varz.start)) / 1000,
    in_msgs: varz.in_client_msgs,
    out_msgs: varz.out_client_msgs,
    in_bytes: varz.in_client_bytes,
    out_bytes: varz.out_client_bytes,
    from_servers: varz.in_msgs - varz.in_client_msgs,
    to_servers: varz.out_msgs - varz.out_client_msgs,
    connections: varz.connections,
    cpu: varz.cpu,
    mem: varz.mem,
    stored: stats ? stats.memory + stats.storage : 0,
  };
}

/** The samples of one server between its start and its end. Times are seconds of the browser's monotonic clock. */
class Series {
  /** @type {Sample[]} */
  #samples = [];
  /** The time at which a sample's `at` was 0. */
  #origin = 0;
  /** The time of the latest refresh at which the server has responded. */
  until = 0;

  /**
   * @param {string} server
   * @param {boolean} recorded whether the samples come from a ring
   */
  constructor(server, recorded) {
    this.server = server;
    this.recorded = recorded;
  }

  /**
   * @param {Sample[]} samples which end with the present one
   * @param {number} now
   */
  add(samples, now) {
    const present = samples[samples.length - 1].at;
    const kept = this.#samples.filter((s) => s.at < present && s.at >= present - historySeconds - stepSeconds);
    const last = kept.at(-1)?.at ?? -1;
    this.#samples = [...kept, ...samples.filter((s) => s.at > last)];
    this.#origin = now - present;
    this.until = now;
  }

  get from() {
    return this.#origin + this.#samples[0].at;
  }

  get latest() {
    return this.#samples[this.#samples.length - 1];
  }

  /**
   * Interpolates between the samples around a time.
   * @param {Metric} metric
   * @param {number} time
   */
  #valueAt(metric, time) {
    const at = time - this.#origin;
    let [low, high] = [0, this.#samples.length - 1];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if (this.#samples[middle].at <= at) low = middle;
      else high = middle;
    }
    const [before, after] = [this.#samples[low], this.#samples[high]];
    const share = after.at > before.at ? Math.min((at - before.at) / (after.at - before.at), 1) : 1;
    return before[metric] + (after[metric] - before[metric]) * share;
  }

  /**
   * Adds the server's share to a point, if it was running then.
   * @param {number} time
   * @param {Point["values"]} values
   */
  addTo(time, values) {
    if (time < this.from - 0.001 || time > this.until) return;
    for (const metric of gauges) values[metric] = (values[metric] ?? 0) + this.#valueAt(metric, time);
    const start = Math.max(time - stepSeconds, this.from);
    if (time - start < minSeconds) return;
    for (const metric of counters) {
      // The console's own requests are subtracted a moment after they were counted, so a total can fall a little.
      const increase = Math.max(this.#valueAt(metric, time) - this.#valueAt(metric, start), 0);
      values[metric] = (values[metric] ?? 0) + increase / (time - start);
    }
  }
}

/** The sums over the servers of one source. */
export class History {
  /** @type {Point[]} with times in Unix seconds */
  points = [];
  /** @type {Map<string, Series>} by server ID */
  #series = new Map();
  #refreshedAt = -Infinity;
  /** @type {string[]} the servers that have no ring, and so count only from the opening of the page */
  unrecorded = [];

  /**
   * @param {Source} source
   * @param {Report<Varz>[]} servers
   */
  async refresh(source, servers) {
    const absent = (/** @type {Report<Varz>} */ s) => this.#series.get(s.data.server_id)?.until !== this.#refreshedAt;
    const missed = servers.some(absent) ? Infinity : performance.now() / 1000 - this.#refreshedAt;
    const seconds = Math.min(Math.ceil(missed) + stepSeconds, historySeconds);
    const rings = await source.each("console/history", { seconds });
    const now = performance.now() / 1000;
    for (const { server, data: varz } of servers) {
      const ring = rings.find((r) => r.data.server_id === varz.server_id)?.data.samples;
      let series = this.#series.get(varz.server_id);
      if (series?.recorded && !ring) continue; // its next response fills the gap
      if (series?.recorded !== Boolean(ring)) series = new Series(server, Boolean(ring));
      series.add(ring ?? [sampleOf(varz)], now);
      this.#series.set(varz.server_id, series);
    }
    for (const [id, { server, until }] of this.#series) {
      // Behind a load balancer, another server may answer the next time. Their sum would be that of neither.
      const replaced = !source.several && !servers.some((s) => s.server === server);
      if (replaced || until < now - historySeconds) this.#series.delete(id);
    }
    this.#refreshedAt = now;
    this.unrecorded = [...this.#series.values()].filter((s) => !s.recorded && s.until === now).map((s) => s.server);
    this.#sum(now);
  }

  /** @param {number} now */
  #sum(now) {
    const all = [...this.#series.values()];
    const first = Math.max(Math.min(now, ...all.map((s) => s.from)), now - historySeconds);
    const times = [];
    for (let t = Math.ceil(first / stepSeconds) * stepSeconds; t < now; t += stepSeconds) times.push(t);
    const offset = Date.now() / 1000 - now;
    this.points = [...times, now].map((time) => {
      /** @type {Point["values"]} */
      const values = {};
      for (const series of all) series.addTo(time, values);
      return { time: time + offset, values };
    });
  }

  /** @param {Metric} metric */
  latest(metric) {
    return this.points.at(-1)?.values[metric];
  }

  /**
   * Returns the sum of a counter over the servers that respond, since each one's start.
   * @param {(typeof counters)[number]} counter
   */
  total(counter) {
    const responding = [...this.#series.values()].filter((s) => s.until === this.#refreshedAt);
    return sum(responding, (s) => s.latest[counter]);
  }
}
