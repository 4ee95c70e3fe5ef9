import { get } from "sparkplug-payload";

// One UInt64 metric, whose value is 2^64 - 3.
const payload = Uint8Array.of(18, 13, 32, 8, 88, 253, 255, 255, 255, 255, 255, 255, 255, 255, 1);

export default function () {
  const { decodePayload, encodePayload } = get("spBv1.0");
  return { text: String(decodePayload(encodePayload(decodePayload(payload))).metrics[0].value) };
}
