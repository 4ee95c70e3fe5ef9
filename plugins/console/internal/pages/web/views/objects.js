import { h } from "../dom.js";
import { downloadButton } from "../download.js";
import { bytes, moment } from "../format.js";
import { field, queryForm } from "../forms.js";
import { linkTo } from "../route.js";
import { scanned } from "../scan.js";
import { table } from "../table.js";
import { fullName, heading, stack } from "../widgets.js";

/** @import {StoredObject} from "../../backend.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function objectBucket(context) {
  const { bucket = "", search } = context.params;
  /** @param {StoredObject} o */
  const note = ({ link, description = "" }) => (link ? `link to ${link.bucket}/${link.name ?? ""}` : description);
  /** @param {StoredObject} o */
  const action = ({ name: object, link }) => {
    if (link && !link.name) return h("a.button", { href: linkTo("object-bucket", { bucket: link.bucket }) }, "Open");
    return downloadButton("object", { bucket, name: object }, "Download", `Download ${object}`);
  };
  /** @type {Column<StoredObject>[]} */
  const columns = [
    { title: "Object", cell: (o) => stack(fullName(o.name), fullName(note(o))) },
    { title: "Size", numeric: true, cell: (o) => (o.link ? "" : bytes(o.size)) },
    { title: "Changed", numeric: true, optional: true, cell: (o) => moment(o.time) },
    { title: "Content", numeric: true, cell: action },
  ];
  const list = await scanned(context, {
    path: "objects",
    query: { bucket, search },
    rows: (rows) => table({ label: "Objects", columns, rows, key: (o) => o.seq }),
    none: search ? "No object matches" : "The bucket has no objects",
  });
  const top = heading({ back: ["Buckets", linkTo("objects")], title: bucket, note: "The latest change first" });
  const form = queryForm("Search", field("Part of the name", "search", search, { wide: true }));
  return () => [top, h("section.card", {}, form, list())];
}
