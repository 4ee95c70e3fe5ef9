// The account's streams and buckets, as lists.

import { read } from "../backend.js";
import { h } from "../dom.js";
import { bytes, count, moment, unknown } from "../format.js";
import { field, onSubmit, visit } from "../forms.js";
import { linkTo } from "../route.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, searchBox, table, toolbar } from "../table.js";
import { badge, empty, name, stack } from "../widgets.js";
import { replicasOf } from "./streams.js";

/** @import {StreamInfo, StreamRow} from "../../backend.js" */
/** @import {Child} from "../dom.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/**
 * @typedef {object} Kind
 * @property {string} kind in the API
 * @property {string} noun
 * @property {string} prefix of the streams' names
 * @property {(name: string) => string} link
 * @property {Column<StreamRow>[]} columns
 */

/**
 * @param {string} title
 * @param {(info: StreamInfo) => Child} cell
 * @param {Partial<Column<StreamRow>>} options
 * @returns {Column<StreamRow>}
 */
function column(title, cell, options = { numeric: true }) {
  return { title, ...options, cell: ({ info }) => (info ? cell(info) : unknown) };
}

/** @param {StreamInfo} info */
function inputOf({ config }) {
  return h("code", {}, name(config.mirror ? `mirror of ${config.mirror.name}` : (config.subjects?.join(" ") ?? "")));
}

const optionalFigure = { numeric: true, optional: true };
const size = column("Size", (s) => bytes(s.state.bytes));
const changed = column("Last change", (s) => (s.state.last_seq ? moment(s.state.last_ts) : unknown), optionalFigure);
const replicas = column("Servers", replicasOf, { optional: true });

/**
 * A user who may not list can still open what it may read.
 * @param {Kind} kind
 * @param {unknown} error
 */
function openByName({ noun, link }, error) {
  const onsubmit = onSubmit((values) => visit(link(values.name.trim())));
  const input = field(`Open a ${noun} by its name`, "name", "", { required: true });
  const form = h("form.query", { onsubmit }, input, h("button.button.primary", {}, "Open"));
  return h("section.card", { key: "by name" }, form, problem(`the list is not available: ${messageOf(error)}`));
}

/**
 * @param {Kind} kind
 * @returns {(context: UserContext) => Promise<Drawing>}
 */
function listOf(kind) {
  const { noun, prefix, link } = kind;
  /** @param {StreamRow} s */
  const title = ({ name: full, info, error }) => {
    const bare = full.slice(prefix.length);
    return stack(name(bare, link(bare)), error ? badge(error, "warn") : name(info?.config.description ?? ""));
  };
  const columns = [{ title: "Name", cell: title }, ...kind.columns];
  return async ({ params: { search }, signal }) => {
    try {
      const page = await paged(({ offset }) => read("streams", { kind: kind.kind, offset, search }, signal));
      const otherwise = empty(search ? `No ${noun} matches` : `The account has no ${noun}s`);
      const list = table({ label: `List of ${noun}s`, columns, rows: page.rows, key: (s) => s.name, otherwise });
      const content = h("section.card", { key: "list" }, toolbar(searchBox(`Name of a ${noun}`), page.pager), list);
      return () => content;
    } catch (error) {
      return () => openByName(kind, error);
    }
  };
}

export const accountStreams = listOf({
  kind: "",
  noun: "stream",
  prefix: "",
  link: (stream) => linkTo("browse", { stream }),
  columns: [
    column("Subjects", inputOf, { optional: true }),
    replicas,
    column("Messages", (s) => count(s.state.messages)),
    size,
    column("Consumers", (s) => count(s.state.consumer_count), optionalFigure),
    changed,
  ],
});

/**
 * A large bucket is not counted, and its subjects include the deleted keys.
 * @param {StreamRow} row
 */
function keyCount({ info, keys }) {
  if (keys !== undefined) return count(keys);
  return info ? `at most ${count(info.state.num_subjects ?? 0)}` : unknown;
}

export const keyBuckets = listOf({
  kind: "kv",
  noun: "bucket",
  prefix: "KV_",
  link: (bucket) => linkTo("bucket", { bucket }),
  columns: [
    replicas,
    { title: "Keys", numeric: true, cell: keyCount },
    column("History", (s) => count(s.config.max_msgs_per_subject), optionalFigure),
    size,
    changed,
  ],
});

export const objectBuckets = listOf({
  kind: "objects",
  noun: "bucket",
  prefix: "OBJ_",
  link: (bucket) => linkTo("object-bucket", { bucket }),
  columns: [replicas, size, changed],
});
