// Uses npm packages. TestScriptsGiveTheResultsOfNode compares the lines with Node's.
import { decode, encode } from "@msgpack/msgpack";
import dayjs from "dayjs";
import utc from "dayjs/plugin/utc.js";
import { DecodeUTF8, gunzipSync, gzipSync, strFromU8, strToU8 } from "fflate";
import sparkplug from "./sparkplug.mjs";

dayjs.extend(utc);

export default function () {
  const text = "Köln 😀 ".repeat(50);
  const packed = encode({ text, id: 1790000000123456789n, price: 0.1, big: 2 ** 63 }, { useBigInt64: true });
  const zipped = gzipSync(strToU8(text), { mtime: 0 });
  const chunks = [];
  const stream = new DecodeUTF8((chunk) => chunks.push(chunk));
  for (const byte of strToU8("Köln 😀")) stream.push(Uint8Array.of(byte));
  stream.push(new Uint8Array(), true);
  const day = dayjs("2024-01-31T23:30:00+02:00");
  const lines = [
    packed.join(),
    Object.values(decode(packed, { useBigInt64: true })),
    zipped.join(),
    strFromU8(gunzipSync(zipped)),
    chunks,
    day.add(1, "month").format(),
    day.utcOffset(330).format("ddd D MMM YYYY h:mm A Z"),
    day.diff("2023-12-24 18:00", "hour"),
    sparkplug().text,
  ];
  return { text: lines.join("\n") };
}
