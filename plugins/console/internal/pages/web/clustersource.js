// The administrator's source of data: the requests of the system account. See source.js.

import { read, RequestError } from "./backend.js";
import { timed } from "./source.js";

/** @import {DirectoryEntry, UpstreamInfo} from "../backend.js" */
/** @import {Endpoints, Stream, Varz} from "../documents.js" */
/** @import {Query} from "./api.js" */
/** @import {Report, Source, StreamName} from "./source.js" */

/** @implements {Source} */
export class ClusterSource {
  several = false;
  /** @type {string[]} */
  offline = [];
  /** @type {Set<string>} */
  warnings = new Set();
  /** @type {string[]} all servers, whichever is chosen */
  names = [];
  #chosen;

  /** @param {string | undefined} chosen a server's name */
  constructor(chosen) {
    this.#chosen = chosen;
  }

  /**
   * Finds the servers. It comes before any other request.
   * @returns {Promise<Report<Varz>[]>}
   */
  async open() {
    const { names, reports } = await read("cluster/each", { endpoint: "varz", server: this.#chosen });
    this.names = names;
    this.several = reports.length > 1;
    this.offline = reports.filter((r) => r.offline).map((r) => r.server);
    return this.#answered(reports);
  }

  /**
   * @param {{server: string, data?: any, error?: string}[]} reports
   * @param {boolean} optional a server without the document is no reason for a warning
   */
  #answered(reports, optional = false) {
    if (!optional) this.#warn(reports.flatMap((r) => (r.error ? `Server ${r.server}: ${r.error}` : [])));
    return reports.flatMap(({ server, data }) => (data ? { server, data } : []));
  }

  /** @param {string[]} texts those about an offline server are left out, since the page names these once */
  #warn(texts = []) {
    const known = this.offline.map((server) => `Server ${server}: offline`);
    for (const text of texts) if (!known.includes(text)) this.warnings.add(text);
  }

  /**
   * @template {keyof Endpoints} E
   * @param {E} endpoint
   * @param {Query} query
   * @returns {Promise<Report<Endpoints[E]>[]>}
   */
  async each(endpoint, query = {}) {
    const { reports } = await read("cluster/each", { ...query, endpoint, server: this.#chosen });
    // A server without a console has no history, and one may be built without stores. Their views say what they lack.
    const answered = this.#answered(reports, ["console/history", "storez", "buildz"].includes(endpoint));
    // Rates need a time. Unlike /storez, the response to STOREZ has none.
    const now = new Date().toISOString();
    return answered.map(({ server, data }) => ({ server, data: { now, ...data } }));
  }

  /** @param {Query} query */
  async connections({ sort, ...query }) {
    const order = sort === "cid" ? undefined : sort;
    const page = await read("cluster/connections", { ...query, sort: order, server: this.#chosen });
    this.#warn(page.warnings);
    return page;
  }

  /**
   * @param {string} server
   * @param {Query} query
   */
  connection(server, query) {
    return read("cluster/connection", { ...query, server }).catch(unlessMissing);
  }

  /**
   * Only the directory of the JetStream domain has the streams whose servers are all offline, and those on a server of
   * an earlier release. But it has no other order than that by name, and does not search subjects.
   * @param {Query} query
   */
  async streams(query) {
    const server = this.#chosen;
    if (query.search && !server && !this.several) {
      // A single server searches as it does for a visitor. The directory may still find a stream that is offline.
      const page = await read("cluster/streamz", query);
      if (page.total > 0) return timed(page, page.streams ?? []);
    }
    if (server || query.sort !== "name") {
      const page = await read("cluster/streamz", { ...query, server });
      const unlisted = (page.unlisted ?? []).filter((name) => server || !this.offline.includes(name));
      if (unlisted.length === 0) {
        this.#warn(page.warnings);
        return timed(page, page.streams ?? []);
      }
      if (query.sort !== "name") {
        this.warnings.add(`The list is by name, because ${unlisted.join(", ")} is offline or cannot list its streams`);
      }
    }
    const { total, rows } = await read("cluster/streams", { ...query, server, lag: "true" });
    return { total, rows: rows.map(streamOf) };
  }

  /** @param {StreamName} name */
  async stream({ account, stream }) {
    const entry = await read("cluster/stream", { account, stream }).then(streamOf, unlessMissing);
    const server = this.#chosen ?? entry?.seen_by;
    if (!server) return entry;
    const page = await read("cluster/streamz", { account, stream, server }).catch(unlessMissing);
    const [own] = timed(page ?? { total: 0, now: "" }, page?.streams ?? []).rows;
    // The chosen server may be in another domain, and then has another stream of this name.
    const same = entry?.servers?.includes(server) ? entry : undefined;
    return own ? { ...same, ...own } : entry;
  }

  /**
   * @param {Query} query
   * @param {Stream} [stream]
   */
  async consumers(query, stream) {
    const scope = stream ? scopeOf(stream) : { server: this.#chosen };
    const page = await read("cluster/consumers", { ...query, ...scope });
    this.#warn(page.warnings);
    return timed(page, page.consumers ?? []);
  }

  /** @param {Stream} stream */
  transfers(stream) {
    return read("cluster/transfers", { ...scopeOf(stream), server: stream.leader ?? stream.seen_by });
  }

  async transforms() {
    const page = await read("transforms", { all: "true", server: this.#chosen });
    this.#warn(page.warnings);
    return page.rows;
  }
}

/** @param {unknown} error */
function unlessMissing(error) {
  if (error instanceof RequestError && error.status === 404) return undefined;
  throw error;
}

/** @param {Stream} stream */
function scopeOf({ account, name, seen_by }) {
  return { account, stream: name, server: seen_by };
}

/**
 * @param {DirectoryEntry} entry
 * @returns {Stream["status"]}
 */
function statusOf({ info, offline, servers, offline_servers: down = [] }) {
  if (offline || down.length === servers.length) return "offline";
  if (servers.length === 1) return info ? "ok" : "silent";
  if (!info?.cluster?.leader) return "leaderless";
  return down.length > 0 || info.cluster.replicas?.some((p) => p.offline || !p.current) ? "degraded" : "ok";
}

/**
 * Converts an entry of the directory to a row of /streamz.
 * @param {DirectoryEntry} entry
 * @returns {Stream & {now: string}}
 */
function streamOf(entry) {
  const { account, name, info, servers, offline_servers: down = [], store, driver, offline } = entry;
  const replicated = servers.length > 1;
  const leader = replicated ? info?.cluster?.leader : undefined;
  const assigned = servers.map((server) => ({ name: server, current: true, offline: down.includes(server) }));
  /** @param {UpstreamInfo} u */
  const upstream = (u) => ({ ...u, api: u.external?.api });
  return {
    account,
    name,
    store,
    driver,
    servers,
    leader,
    reason: offline,
    status: statusOf(entry),
    now: info?.ts ?? "",
    seen_by: replicated ? leader : info && servers[0],
    replicas: leader ? info?.cluster?.replicas : replicated || !info ? assigned : undefined,
    config: info?.config,
    subjects: info?.config.subjects,
    storage: info?.config.storage,
    retention: info?.config.retention,
    max_msgs: info?.config.max_msgs,
    max_bytes: info?.config.max_bytes,
    mirror: info?.mirror && upstream(info.mirror),
    sources: info?.sources?.map(upstream),
    ...info?.state,
    max_pending: info?.state.consumer_count === 0 ? 0 : entry.max_pending,
  };
}
