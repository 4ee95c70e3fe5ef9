import { get } from "../api.js";
import { chart } from "../chart.js";
import { h } from "../dom.js";
import { byteRate, bytes, compact, count, rate, unknown } from "../format.js";
import { table } from "../table.js";
import { badge, card, empty, faults, meter, name, noJetStream, stack, tiles } from "../widgets.js";

/** @import {Store} from "../../documents.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

const durability = new Map([["none", "nothing"], ["process", "a crash"], ["power", "power loss"]]);

/**
 * @param {string} label
 * @param {number} used
 * @param {number} limit
 */
function usage(label, used, limit) {
  return { label, value: bytes(used), note: limit > 0 ? [`of ${bytes(limit)}`, meter(used, limit)] : null };
}

/** @param {Store} s */
function state(s) {
  const tone = s.state === "online" ? "ok" : s.state === "offline" ? "bad" : "warn";
  return stack(badge(s.state, tone), h("span.wrap", {}, s.reason ?? s.move));
}

/**
 * Lists the stores of one server.
 * @param {string} label
 * @param {Store[]} rows
 * @param {(counter: string, total: number) => number | undefined} rateOf
 */
export function storeTable(label, rows, rateOf) {
  /** @param {Store} s */
  const driver = (s) => `${s.driver ?? "not configured"}${s.sealed ? ", encrypted" : ""}`;
  /** @param {Store} s */
  const records = (s) => stack(compact(s.records), rate(rateOf(`${s.name} records`, s.records)));
  /** @param {Store} s */
  const written = (s) => stack(bytes(s.bytes), byteRate(rateOf(`${s.name} bytes`, s.bytes)));
  /** @type {Column<Store>[]} */
  const columns = [
    { title: "Store", cell: (s) => stack(name(s.name), name(driver(s))) },
    { title: "State", cell: state },
    { title: "Survives", cell: (s) => durability.get(s.class ?? "") ?? unknown },
    { title: "Logs", numeric: true, cell: (s) => count(s.logs) },
    { title: "Records", numeric: true, cell: records },
    { title: "Written", numeric: true, cell: written },
    { title: "Queued", numeric: true, cell: (s) => bytes(s.waiting_bytes) },
    { title: "Refused", numeric: true, cell: (s) => faults(s.refused) },
    { title: "Reopened", numeric: true, cell: (s) => faults(s.reopened) },
    { title: "Damaged", numeric: true, cell: (s) => faults(s.damaged) },
  ];
  return table({ label, columns, rows, key: (s) => s.name, otherwise: empty("No store is open") });
}

/** @param {Context} context */
export async function stores({ varz, history, rates }) {
  const { stores: rows, now } = await get("storez");
  const { stats, config } = varz.jetstream;
  if (!stats && rows.length === 0) return noJetStream();
  const list = storeTable("Stores", rows, (counter, total) => rates.of(counter, total, now));
  const all = card("Stores", h("span.second", {}, "Counts since the start"), list);
  if (!stats || !config) return all;
  return [
    tiles([
      usage("File storage", stats.storage, config.max_storage),
      usage("Memory storage", stats.memory, config.max_memory),
    ]),
    all,
    chart(history, { title: "Stream data", lines: [["Stored", "stored"]], format: bytes, steps: "binary" }),
  ];
}
