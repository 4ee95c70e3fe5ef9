// The URL fragment holds the view and its filters, order and page, as in "#streams?sort=bytes&page=3".

import { encodeQuery } from "./api.js";

/** @import {Query} from "./api.js" */

/** @returns {{view: string, params: Record<string, string | undefined>}} */
export function currentRoute() {
  const [view, ...query] = location.hash.slice(1).split("?");
  const params = Object.fromEntries(new URLSearchParams(query.join("?")));
  return { view: formerViews.get(view) ?? (view || "overview"), params };
}

/**
 * A link keeps the server that the administrator has chosen, unless it has that parameter itself.
 * @param {string} view
 * @param {Query} params
 */
export function linkTo(view, params = {}) {
  return `#${view}${encodeQuery({ server: currentRoute().params.server, ...params })}`;
}

/** The views of earlier releases, for bookmarks. */
const formerViews = new Map([
  ["totals", "overview"],
  ["server", "overview"],
  ["all-connections", "connections"],
  ["client", "connection"],
  ["all-streams", "streams"],
  ["any-stream", "stream"],
  ["all-stores", "stores"],
]);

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
