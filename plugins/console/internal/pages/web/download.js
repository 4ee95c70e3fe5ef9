// Downloads. A browser shows no reason for one that fails, so the page asks for the thing first.

import { read, urlOf } from "./backend.js";
import { h } from "./dom.js";
import { sentence } from "./format.js";
import { showToast } from "./page.js";
import { messageOf } from "./session.js";

/** @import {Query} from "./api.js" */

/**
 * @param {"message" | "object"} kind
 * @param {Query} query
 * @param {string} text
 * @param {string} [label] for a screen reader
 */
export function downloadButton(kind, query, text, label) {
  const href = urlOf(`download/${kind}`, query);
  /** @param {Event} event */
  const onclick = async (event) => {
    event.preventDefault();
    try {
      await read(kind, query);
      Object.assign(document.createElement("a"), { href, download: "" }).click();
    } catch (error) {
      showToast({ text: `Not downloaded. ${sentence(messageOf(error))}`, tone: "bad" });
    }
  };
  return h("a.button", { href, download: "", onclick, "aria-label": label }, text);
}
