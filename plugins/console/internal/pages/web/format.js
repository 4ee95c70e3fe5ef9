// Numbers, sizes and times as text. A value that is not known yet is a dash.

/** @typedef {number | null | undefined} Value */

export const unknown = "–";

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const precise = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const timeOfDay = new Intl.DateTimeFormat("en", { timeStyle: "medium", hourCycle: "h23" });
const dateAndTime = new Intl.DateTimeFormat("en", { dateStyle: "medium", timeStyle: "long", hourCycle: "h23" });

/**
 * @template T
 * @param {T[]} list
 * @param {(item: T) => number} value
 */
export function sum(list, value) {
  return list.reduce((total, item) => total + value(item), 0);
}

/** @param {Value} n */
export function count(n) {
  return typeof n === "number" ? whole.format(n) : unknown;
}

/** @param {Value} n */
export function compact(n) {
  return typeof n === "number" ? short.format(Math.round(n * 10) / 10) : unknown;
}

/**
 * @param {Value} n
 * @param {number} step between units
 * @param {string[]} units
 */
function scaled(n, step, units) {
  if (typeof n !== "number") return unknown;
  let unit = 0;
  for (; n >= 999.5 && unit < units.length - 1; unit++) n /= step;
  return `${precise.format(unit === 0 ? Math.round(n) : n)} ${units[unit]}`;
}

/** @param {Value} n */
export function bytes(n) {
  return scaled(n, 1024, ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"]);
}

/** @param {Value} nanoseconds */
export function duration(nanoseconds) {
  return scaled(nanoseconds, 1000, ["ns", "µs", "ms", "s"]);
}

/** @param {Value} n */
export function percent(n) {
  return typeof n === "number" ? `${precise.format(Math.round(n * 10) / 10)}%` : unknown;
}

/** @param {Value} n */
export function rate(n) {
  return typeof n === "number" ? `${compact(n)}/s` : unknown;
}

/** @param {Value} n */
export function byteRate(n) {
  return typeof n === "number" ? `${bytes(n)}/s` : unknown;
}

/** @param {string | undefined} text as the server writes it, such as "1.204ms" */
export function roundTrip(text) {
  const match = /^([\d.]+)(µs|ms|s)$/.exec(text ?? "");
  if (!match) return text || unknown;
  return duration(Number(match[1]) * ({ µs: 1e3, ms: 1e6 }[match[2]] ?? 1e9) || undefined);
}

/** @param {string} text as the server writes it, such as "3d4h0m12s"; the two largest units are kept */
export function uptime(text) {
  return (text.match(/\d+\D/g) ?? [unknown]).slice(0, 2).join(" ");
}

/** @param {string | number} time in RFC 3339, or in Unix milliseconds */
export function clock(time) {
  return timeOfDay.format(new Date(time));
}

/** @param {string} time in RFC 3339 */
export function date(time) {
  return dateAndTime.format(new Date(time));
}

/**
 * @param {string | undefined} host
 * @param {number | undefined} port
 */
export function address(host, port) {
  if (!host) return "in process";
  return host.includes(":") ? `[${host}]:${port}` : `${host}:${port}`;
}

/**
 * @param {number} n
 * @param {string} noun
 */
export function plural(n, noun) {
  return `${count(n)} ${noun}${n === 1 ? "" : "s"}`;
}

/**
 * Returns a time in the browser's zone, as a datetime-local field has it, or "" for an invalid one.
 * @param {string} time in RFC 3339
 */
export function localTime(time) {
  const at = new Date(time);
  if (Number.isNaN(at.getTime())) return "";
  return new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}

/** @param {string} time in RFC 3339 */
export function moment(time) {
  return localTime(time).replace("T", " ");
}

/**
 * @param {string} from in RFC 3339
 * @param {string} to
 */
export function elapsed(from, to) {
  const s = Math.max(Math.floor((Date.parse(to) - Date.parse(from)) / 1000), 0);
  const all = `${Math.floor(s / 86400)}d${Math.floor(s / 3600) % 24}h${Math.floor(s / 60) % 60}m${s % 60}s`;
  return uptime(all.replace(/^(0[dhm])+/, ""));
}

/** @param {string} text the message of an error */
export function sentence(text) {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith(".") ? "" : "."}`;
}

/**
 * Names a stream's store with its driver. A server of an older release reports neither.
 * @param {{store?: string, driver?: string}} stream
 */
export const storeOf = ({ store, driver }) => (store && driver ? `${store} (${driver})` : store);
