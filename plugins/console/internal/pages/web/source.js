// Where the views of servers get their data. A visitor's source is the monitoring port of one server. An
// administrator's is the system account, for all servers or a chosen one. The views do not know which they have.

import { get } from "./api.js";

/** @import {TransformRow} from "../backend.js" */
/** @import {Connection, Consumer, Endpoints, Stream, Varz} from "../documents.js" */
/** @import {Query} from "./api.js" */

/**
 * @template D
 * @typedef {{server: string, data: D}} Report one server's document
 */

/**
 * @template R
 * @typedef {{total: number, rows: (R & {now: string})[]}} Rows one page; each row has the time of its server
 */

/** @typedef {Connection & {server: string, server_id: string}} Client */
/** @typedef {{account?: string, stream?: string}} StreamName */

/**
 * @typedef {object} Source is made for one load of a view
 * @property {boolean} several whether it covers more than one server, so that rows must name theirs
 * @property {string[]} offline the servers that it would cover if they were online
 * @property {Set<string>} warnings why the responses so far are incomplete
 * @property {<E extends keyof Endpoints>(endpoint: E, query?: Query) => Promise<Report<Endpoints[E]>[]>} each
 * @property {(query: Query) => Promise<Rows<Client>>} connections
 * @property {(server: string, query: Query) => Promise<(Client & {now: string}) | undefined>} connection
 * @property {(query: Query) => Promise<Rows<Stream>>} streams
 * @property {(name: StreamName) => Promise<(Stream & {now: string}) | undefined>} stream
 * @property {(query: Query, stream?: Stream) => Promise<Rows<Consumer>>} consumers of all streams, or of one
 * @property {(stream: Stream) => Promise<Endpoints["transferz"]>} transfers
 * @property {() => Promise<TransformRow[]>} transforms
 */

/**
 * @template R
 * @param {{total: number, now: string}} page
 * @param {R[]} rows
 * @returns {Rows<R>}
 */
export function timed({ total, now }, rows) {
  return { total, rows: rows.map((row) => ({ now, ...row })) };
}

/**
 * @param {Varz} varz
 * @returns {Source}
 */
export function monitoringPort({ server_name: server, server_id }) {
  /** @param {Query} query */
  const connections = async (query) => {
    const page = await get("connz", { ...query, auth: 1 });
    return timed(page, (page.connections ?? []).map((c) => ({ ...c, server, server_id })));
  };
  /** @param {Query} query */
  const streams = async (query) => {
    const page = await get("streamz", query);
    return timed(page, page.streams.map((s) => ({ ...s, seen_by: server })));
  };
  return {
    several: false,
    offline: [],
    warnings: new Set(),
    each: async (endpoint, query) => (endpoint === "buildz" ? [] : [{ server, data: await get(endpoint, query) }]),
    connections,
    connection: async (at, query) => {
      return at === server ? (await connections({ ...query, state: "all" })).rows[0] : undefined;
    },
    streams,
    stream: async ({ account, stream }) => (await streams({ acc: account, stream, limit: 1 })).rows[0],
    async consumers(query, stream) {
      const page = await get("consumerz", { ...query, acc: stream?.account, stream: stream?.name });
      return timed(page, page.consumers);
    },
    transfers: ({ account, name }) => get("transferz", { acc: account, stream: name, sort: "status", limit: 50 }),
    async transforms() {
      const { transforms, now } = await get("transformz");
      return transforms.map((t, i) => {
        const use = { ...t, position: i + 1, call_time: t.version_call_time ?? t.call_time };
        return { name: t.name, driver: t.driver, counts: t, servers: [{ server, now, counts: t, use }] };
      });
    },
  };
}
