// @ts-check
// TextEncoder and TextDecoder of the Encoding Standard, for UTF-8.

/** @param {Native} native @param {(data: unknown) => Uint8Array} toBytes */
// oxlint-disable-next-line no-unused-vars -- prelude.js calls it
function encodingClasses(native, toBytes) {
  /** @param {number} byte */
  const isContinuation = (byte) => (byte & 0xc0) === 0x80;

  /** Returns where a last character begins that more bytes can complete, or the length. @param {Uint8Array} bytes */
  function completeLength(bytes) {
    let start = bytes.length - 1;
    while (start > 0 && bytes.length - start < 3 && isContinuation(bytes[start])) start--;
    const lead = bytes[start];
    const size = Math.clz32(~lead << 24);
    const isShort = lead >= 0xc2 && lead <= 0xf4 && bytes.length - start < size;
    // The valid beginning of a character decodes to a single U+FFFD.
    return isShort && native.decode(bytes.subarray(start), false).length === 1 ? start : bytes.length;
  }

  class TextEncoder {
    get encoding() {
      return "utf-8";
    }

    encode(text = "") {
      return native.encode(`${text}`.toWellFormed());
    }

    /** @param {string} text @param {Uint8Array} into */
    encodeInto(text, into) {
      if (typeof text !== "string" || !(into instanceof Uint8Array)) {
        throw new TypeError("encodeInto takes a string and a Uint8Array");
      }
      const bytes = this.encode(text.slice(0, into.length + 1));
      let written = Math.min(bytes.length, into.length);
      while (isContinuation(bytes[written])) written--;
      const fitting = bytes.subarray(0, written);
      into.set(fitting);
      return { read: written === bytes.length ? text.length : native.decode(fitting, false).length, written };
    }
  }

  const noBytes = new Uint8Array();

  class TextDecoder {
    #fatal;
    #ignoreBOM;
    #pending = noBytes; // of a character that the next chunk continues
    #started = false; // the stream has yielded text

    /** @param {{fatal?: boolean, ignoreBOM?: boolean} | null} [options] */
    constructor(label = "utf-8", options) {
      if (!/^\s*(utf-?8|unicode-1-1-utf-8)\s*$/i.test(label)) {
        throw new RangeError(`TextDecoder supports only UTF-8, not ${label}`);
      }
      this.#fatal = Boolean(options?.fatal);
      this.#ignoreBOM = Boolean(options?.ignoreBOM);
    }

    get encoding() {
      return "utf-8";
    }

    get fatal() {
      return this.#fatal;
    }

    get ignoreBOM() {
      return this.#ignoreBOM;
    }

    /** @param {unknown} data @param {{stream?: boolean} | null} [options] */
    decode(data = noBytes, options) {
      if (typeof data === "string") throw new TypeError("decode takes bytes, not a string");
      const bytes = this.#afterPending(toBytes(data));
      const started = this.#started;
      this.#pending = noBytes;
      this.#started = false;
      const complete = options?.stream ? bytes.subarray(0, completeLength(bytes)) : bytes;
      const text = native.decode(complete, this.#fatal, true);
      if (options?.stream) {
        this.#pending = new Uint8Array(bytes.subarray(complete.length));
        this.#started = started || text !== "";
      }
      return !started && !this.#ignoreBOM && text.startsWith("\ufeff") ? text.slice(1) : text;
    }

    /** @param {Uint8Array} chunk */
    #afterPending(chunk) {
      if (this.#pending.length === 0) return chunk;
      const bytes = new Uint8Array(this.#pending.length + chunk.length);
      bytes.set(this.#pending);
      bytes.set(chunk, this.#pending.length);
      return bytes;
    }
  }

  return { TextEncoder, TextDecoder };
}
