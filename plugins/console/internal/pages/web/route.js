// The URL fragment holds the view and its filters, order and page, as in "#streams?sort=bytes&page=3".

import { encodeQuery } from "./api.js";

/** @import {Query} from "./api.js" */

/** @returns {{view: string, params: Record<string, string | undefined>}} */
export function currentRoute() {
  const [view, ...query] = location.hash.slice(1).split("?");
  return { view: view || "overview", params: Object.fromEntries(new URLSearchParams(query.join("?"))) };
}

/**
 * @param {string} view
 * @param {Query} params
 */
export function linkTo(view, params = {}) {
  return `#${view}${encodeQuery(params)}`;
}

/**
 * Returns a link to the current view with other parameters, on its first page unless they name one.
 * @param {Query} changes
 */
export function linkWith(changes) {
  const { view, params } = currentRoute();
  return linkTo(view, { ...params, page: undefined, ...changes });
}

/**
 * Changes parameters without adding to the browser's history.
 * @param {Query} changes
 */
export function setParams(changes) {
  location.replace(linkWith(changes));
}
