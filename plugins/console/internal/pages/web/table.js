// Tables with their order, filters and pages. All three live in the URL, and the server applies them.

import { h } from "./dom.js";
import { count } from "./format.js";
import { currentRoute, linkWith, setParams } from "./route.js";

/** @import {Child} from "./dom.js" */

/**
 * @template R
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: R) => Child} cell
 * @property {boolean} [numeric]
 * @property {boolean} [optional] hidden on a narrow screen
 * @property {string} [sort] the endpoint's name for the order; numeric columns sort the highest first
 */

/** A table with more columns than these does not fit on a narrow screen, so each of its rows becomes a block there. */
const narrowColumns = 3;
const pageSize = 50;
const searchDelayMilliseconds = 250;

/**
 * @template R
 * @param {object} table
 * @param {string} table.label
 * @param {Column<R>[]} table.columns
 * @param {R[]} table.rows
 * @param {(row: R) => string | number} table.key
 * @param {string} [table.sort] the current order, if the table can be sorted
 * @param {Child} [table.otherwise] shown if there are no rows
 */
export function table({ label, columns, rows, key, sort, otherwise }) {
  /** @param {Column<R>} column */
  const classes = ({ numeric, optional }) => `${numeric ? "numeric" : ""} ${optional ? "optional" : ""}`.trim();
  const heads = columns.map((column) => {
    const direction = sort && column.sort === sort && (column.numeric ? "descending" : "ascending");
    const link = sort && column.sort && h("a", { href: linkWith({ sort: column.sort }) }, column.title);
    return h("th", { scope: "col", class: classes(column), "aria-sort": direction }, link || column.title);
  });
  /** @type {(row: R, column: Column<R>) => Child} */
  const cell = (row, column) => h("td", { class: classes(column), "data-label": column.title }, column.cell(row));
  const lines = rows.map((row) => h("tr", { key: key(row) }, columns.map((column) => cell(row, column))));
  const wide = columns.filter((column) => !column.optional).length > narrowColumns;
  const content = h("table", { class: wide && "wide" }, h("thead", {}, h("tr", {}, heads)), h("tbody", {}, lines));
  return h(
    "div.scroll",
    { key: label, role: "region", "aria-label": label, tabindex: 0 },
    rows.length === 0 ? otherwise : content,
  );
}

/**
 * Loads the page that a URL parameter names, or the last one if the list has become shorter.
 * @template {{total: number}} D
 * @param {(range: {offset: number, limit: number}) => Promise<D> | D} load
 * @param {string} param
 * @returns {Promise<D & {pager: Child}>}
 */
export async function paged(load, param = "page") {
  /** @param {number} page */
  const loadPage = (page) => load({ offset: (page - 1) * pageSize, limit: pageSize });
  let page = Math.min(Math.max(parseInt(currentRoute().params[param] ?? "") || 1, 1), 1e7);
  let result = await loadPage(page);
  if (page > pageCount(result.total)) result = await loadPage((page = pageCount(result.total)));
  return { ...result, pager: pager(page, result.total, param) };
}

/**
 * Is `paged` for a list that the page has in full.
 * @template R
 * @param {R[]} rows
 */
export function pageOf(rows) {
  return paged(({ offset, limit }) => ({ total: rows.length, rows: rows.slice(offset, offset + limit) }));
}

/** @param {number} total */
function pageCount(total) {
  return Math.max(Math.ceil(total / pageSize), 1);
}

/**
 * A link that leads nowhere stays focusable, so that paging by keyboard can run into either end.
 * @param {number} page
 * @param {number} total
 * @param {string} param
 */
function pager(page, total, param) {
  const pages = pageCount(total);
  if (pages === 1) return null;
  /** @param {number} to */
  const change = (to) => ({ page: currentRoute().params.page, [param]: Math.min(Math.max(to, 1), pages) });
  /** @type {(text: string, to: number) => Child} */
  const link = (text, to) =>
    h("a.button", { href: linkWith(change(to)), "aria-disabled": (to < 1 || to > pages) && "true" }, text);
  /** @param {{target: HTMLInputElement}} event */
  const onchange = ({ target }) => {
    const wanted = change(parseInt(target.value) || page);
    target.value = String(wanted[param]);
    setParams(wanted);
  };
  const range = `${count((page - 1) * pageSize + 1)}–${count(Math.min(page * pageSize, total))} of ${count(total)}`;
  const input = h("input", { inputmode: "numeric", "aria-label": "Page", value: String(page), onchange });
  return h(
    "nav.pager",
    { "aria-label": "Pages" },
    h("span.range", {}, range),
    link("Previous", page - 1),
    h("span", {}, input, ` of ${count(pages)}`),
    link("Next", page + 1),
  );
}

let searchTimer = 0;

/** @param {string} label */
export function searchBox(label) {
  /** @param {{target: HTMLInputElement}} event */
  const oninput = ({ target }) => {
    const { view } = currentRoute();
    clearTimeout(searchTimer);
    searchTimer = setTimeout(() => {
      searchTimer = 0;
      if (currentRoute().view === view) setParams({ search: target.value });
    }, searchDelayMilliseconds);
  };
  /** @param {HTMLInputElement} input the URL must not overwrite what is being typed */
  const sync = (input) => {
    const wanted = currentRoute().params.search ?? "";
    if (!searchTimer && input.value !== wanted) input.value = wanted;
  };
  return h("input", { type: "search", placeholder: label, "aria-label": label, maxlength: 200, oninput, sync });
}

/**
 * Returns links that set a URL parameter. The first option is its default.
 * @param {string} label
 * @param {string} param
 * @param {[value: string, text: string][]} options
 */
export function choice(label, param, options) {
  const current = currentRoute().params[param] ?? "";
  const links = options.map(([value, text]) =>
    h("a", { href: linkWith({ [param]: value }), "aria-current": value === current && "true" }, text),
  );
  return h("div.choice", { role: "group", "aria-label": label }, links);
}

/**
 * Puts controls and the pager above a table, where the keyboard reaches them before its rows.
 * @param {Child} controls
 * @param {Child} pages
 */
export function toolbar(controls, pages) {
  return h("div.toolbar", { key: "toolbar", tabindex: -1 }, controls, pages);
}
