// Lists that are paged by sequence. The server reads a bounded part of a stream per request, so a search may take many.

import { read } from "./backend.js";
import { h } from "./dom.js";
import { count, plural, sentence } from "./format.js";
import { button } from "./forms.js";
import { redraw } from "./page.js";
import { linkWith } from "./route.js";
import { messageOf } from "./session.js";
import { toolbar } from "./table.js";
import { empty } from "./widgets.js";

/** @import {Paths, Scan, ScanPath} from "../backend.js" */
/** @import {Query} from "./api.js" */
/** @import {Child} from "./dom.js" */
/** @import {Drawing, UserContext} from "./views/index.js" */

/**
 * @template {ScanPath} P
 * @typedef {object} ScanOptions
 * @property {P} path
 * @property {Query} query
 * @property {(rows: Paths[P]["rows"]) => Child} rows
 * @property {string} none says that the list is empty
 * @property {() => Child} [controls] beside the pager
 * @property {string} [param] of the URL that has the page's sequence; "seq" by default
 * @property {boolean} [once] makes one request, instead of searching until something is found
 */

/** @template {ScanPath} P */
class Search {
  /** @type {Scan<unknown>} the latest page, with the sums of all */
  page = { rows: [], examined: 0 };
  /** @type {string | undefined} */
  error;
  running = false;

  /**
   * @param {ScanOptions<P>} options
   * @param {AbortSignal} signal
   */
  constructor(options, signal) {
    this.options = options;
    this.signal = signal;
  }

  /** @param {Query[string]} seq */
  async step(seq) {
    const { path, query } = this.options;
    try {
      /** @type {Scan<unknown>} */
      const page = await read(path, { ...query, seq: seq ?? query.seq }, this.signal);
      const { examined, unreadable, filter_failures: failures = 0, filter_failure: failure } = this.page;
      this.page = {
        ...page,
        examined: examined + page.examined,
        unreadable: unreadable ?? page.unreadable,
        filter_failures: failures + (page.filter_failures ?? 0),
        filter_failure: failure ?? page.filter_failure,
      };
    } catch (error) {
      this.error = messageOf(error);
    }
  }

  async continue() {
    this.running = true;
    while (this.running && !this.error && this.page.rows.length === 0 && this.page.next) {
      await this.step(this.page.next);
      redraw();
    }
    this.running = false;
    redraw();
  }

  stop() {
    this.running = false;
    redraw();
  }
}

/** @param {string} text */
export function problem(text) {
  return h("p.notice.bad.inset", { key: "problem", role: "alert" }, sentence(text));
}

/** @param {Scan<unknown>} page */
function notes({ unreadable, filter_failures: failures, filter_failure: failure }) {
  const texts = [
    unreadable && `Some messages are left out. The first reason: ${unreadable}`,
    failures && `The filter has failed on ${plural(failures, "message")}, first with: ${failure}`,
  ];
  return texts.map((text) => (text ? h("p.notice.warn.inset", {}, text) : null));
}

/**
 * @param {string} param
 * @param {boolean} isFirst
 * @param {number | undefined} next
 */
function pager(param, isFirst, next) {
  if (isFirst && !next) return null;
  /** @type {(text: string, seq: number | undefined, disabled: boolean) => Child} */
  const link = (text, seq, disabled) => {
    const href = linkWith(disabled ? {} : { [param]: seq });
    return h("a.button", { href, "aria-disabled": disabled && "true" }, text);
  };
  return h("nav.pager", { "aria-label": "Pages" }, link("First", undefined, isFirst), link("Next", next, !next));
}

/**
 * Reads a page, and returns the content of its card.
 * @template {ScanPath} P
 * @param {UserContext} context
 * @param {ScanOptions<P>} options
 * @returns {Promise<Drawing>}
 */
export async function scanned({ params, signal }, options) {
  const { param = "seq", controls, none, once } = options;
  const search = new Search(options, signal);
  await search.step(params[param]);
  if (!once) void search.continue();
  const body = () => {
    const { rows, next, examined } = search.page;
    if (search.error) return problem(search.error);
    if (rows.length > 0) return options.rows(/** @type {Paths[P]["rows"]} */ (rows));
    if (!next) return empty(params[param] ? "There are no more" : none);
    const progress = `${plural(examined, "message")} examined, up to sequence ${count(next)}. `;
    if (search.running) return empty("Searching…", progress, button("Stop", () => search.stop()));
    return empty("Nothing found so far", progress, h("a", { href: linkWith({ [param]: next }) }, "Continue"));
  };
  return () => [toolbar(controls?.(), pager(param, !params[param], search.page.next)), notes(search.page), body()];
}
