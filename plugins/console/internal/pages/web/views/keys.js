// The keys of a key-value bucket, and the history of one.

import { addKey, deleteKey, editKey } from "../actions.js";
import { h } from "../dom.js";
import { button, field, queryForm } from "../forms.js";
import { formatChoice, headerOf, messageList } from "../messages.js";
import { linkTo } from "../route.js";
import { scanned } from "../scan.js";
import { badge, heading } from "../widgets.js";

/** @import {Message} from "../../backend.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {Message} message */
function keyOf({ subject }) {
  return subject.split(".").slice(2).join(".");
}

/**
 * Returns how a revision has removed its key, or undefined if it has a value.
 * @param {Message} message
 */
function removalOf(message) {
  const operation = headerOf(message, "KV-Operation");
  if (operation === "DEL" || operation === "PURGE") return operation === "DEL" ? "deleted" : "purged";
  const reason = headerOf(message, "Nats-Marker-Reason");
  return reason && (reason === "MaxAge" ? "expired" : "deleted");
}

/**
 * @param {string} bucket
 * @param {Message} message
 * @param {boolean} isLatest
 */
function revisionRow(bucket, message, isLatest) {
  const [key, removal] = [keyOf(message), removalOf(message)];
  const revision = message.seq ?? 0;
  const actions = isLatest && [
    button("Edit…", () => editKey(bucket, key, revision)),
    !removal && button("Delete…", () => deleteKey(bucket, key, revision), true),
  ];
  return { key: revision, message, stream: `KV_${bucket}`, title: key, badges: removal && badge(removal), actions };
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function bucket(context) {
  const { bucket: name = "", key: pattern } = context.params;
  /** @param {Message} message */
  const row = (message) => {
    const revision = revisionRow(name, message, true);
    const history = h("a.button", { href: linkTo("key", { bucket: name, key: revision.title }) }, "History");
    return { ...revision, key: revision.title, actions: [history, revision.actions] };
  };
  const list = await scanned(context, {
    path: "keys",
    query: { bucket: name, key: pattern },
    rows: (rows) => messageList("Keys", rows.map(row)),
    none: pattern ? "No key matches" : "The bucket has no keys",
    controls: formatChoice,
  });
  const top = heading({
    back: ["Buckets", linkTo("buckets")],
    title: name,
    note: "The latest change first",
    actions: button("Add a key…", () => addKey(name)),
  });
  const form = queryForm("Search", field("Key", "key", pattern, { placeholder: "users.*.name", wide: true }));
  return () => [top, h("section.card", {}, form, list())];
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function keyHistory(context) {
  const { bucket: name = "", key = "", seq } = context.params;
  /** @type {(message: Message, i: number) => import("../messages.js").Row} */
  const row = (message, i) => {
    const isLatest = i === 0 && !seq;
    const revision = revisionRow(name, message, isLatest);
    return { ...revision, open: isLatest, badges: [revision.badges, isLatest && badge("latest", "ok")] };
  };
  const list = await scanned(context, {
    path: "keys",
    query: { bucket: name, key, history: "true" },
    rows: (rows) => messageList("History", rows.map(row)),
    none: "There is no such key",
    controls: formatChoice,
  });
  const top = heading({ back: [name, linkTo("bucket", { bucket: name })], title: key, note: "Newest first" });
  return () => [top, h("section.card", {}, list())];
}
