// Payloads as JSON, text or hexadecimal, and back.

/** @typedef {"auto" | "json" | "text" | "hex"} Format */

const bytesPerLine = 16;
/** Deeper JSON is not indented further, so that its size on the page stays proportional. */
const maxDepth = 20;

/** @param {string} base64 */
export function fromBase64(base64 = "") {
  return Uint8Array.from(atob(base64), (c) => c.charCodeAt(0));
}

/** @param {Uint8Array} bytes */
export function toBase64(bytes) {
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
}

/**
 * Returns the text of bytes, or undefined unless they are UTF-8 without control characters other than white space.
 * @param {Uint8Array} bytes
 * @param {boolean} [cut] they may end within a character
 */
export function textOf(bytes, cut) {
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: cut });
    return /[^\P{Cc}\t\r\n]/u.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** @param {Uint8Array} bytes */
export function toHex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** @param {string} text pairs of digits, with any white space */
export function fromHex(text) {
  const digits = text.replace(/\s/g, "");
  if (digits.length % 2 !== 0 || /[^\da-f]/i.test(digits)) throw new Error("hexadecimal needs pairs of 0-9 and a-f");
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => parseInt(pair, 16));
}

/** @param {Uint8Array} bytes */
function hexLines(bytes) {
  return Array.from({ length: Math.ceil(bytes.length / bytesPerLine) }, (_, i) => {
    const line = bytes.subarray(i * bytesPerLine, (i + 1) * bytesPerLine);
    const ascii = Array.from(line, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : ".")).join("");
    return `${(i * bytesPerLine).toString(16).padStart(4, "0")}  ${toHex(line).padEnd(3 * bytesPerLine)} ${ascii}`;
  });
}

/**
 * Indents JSON token by token, so that large numbers and repeated names stay as they are. Returns undefined for
 * other text.
 * @param {string} text
 */
export function jsonLines(text) {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  const lines = [""];
  let depth = 0;
  const newLine = () => lines.push("  ".repeat(Math.min(depth, maxDepth)));
  for (const [token] of text.matchAll(/"(?:[^"\\]|\\.)*"|\[\s*\]|\{\s*\}|[[\]{},:]|[^\s"[\]{},:]+/g)) {
    if (token === "]" || token === "}") {
      depth--;
      newLine();
    }
    lines[lines.length - 1] += token === ":" ? ": " : token.replace(/^([[{])\s+/, "$1");
    if (token === "[" || token === "{") depth++;
    if (token === "[" || token === "{" || token === ",") newLine();
  }
  return lines;
}

/**
 * Returns the lines of a payload, and the format that they have: text if JSON was wanted of something else.
 * @param {Uint8Array} bytes
 * @param {Format} wanted
 * @param {boolean} [cut] they are only the start of the payload
 * @returns {{format: Format, lines: string[]}}
 */
export function payloadLines(bytes, wanted, cut) {
  const clean = textOf(bytes, cut);
  if (wanted === "hex" || (wanted === "auto" && clean === undefined)) return { format: "hex", lines: hexLines(bytes) };
  const text = clean ?? new TextDecoder().decode(bytes);
  const lines = wanted === "text" ? undefined : jsonLines(text);
  return lines ? { format: "json", lines } : { format: "text", lines: text.replaceAll("\t", "    ").split(/\r?\n/) };
}

/**
 * Returns the start of a payload on one line.
 * @param {Uint8Array} bytes
 * @param {Format} format
 */
export function payloadSummary(bytes, format) {
  const start = bytes.subarray(0, 300);
  const text = format === "auto" ? textOf(start, true) : new TextDecoder().decode(start);
  return format === "hex" || text === undefined ? toHex(start.subarray(0, 100)) : text.replace(/[\t\r\n ]+/g, " ");
}
