// @ts-check
// URLSearchParams of the URL Standard.

/** @param {Native} native */
// oxlint-disable-next-line no-unused-vars -- url.js calls it
function urlQueries(native) {
  /** @param {unknown} value */
  const textOf = (value) => `${value}`.toWellFormed();

  /** @param {number} byte */
  const escapeByte = (byte) => "%" + byte.toString(16).toUpperCase().padStart(2, "0");

  /** @param {string} text @param {RegExp} reserved */
  const percentEncode = (text, reserved) =>
    text.replace(reserved, (character) => Array.from(native.encode(character), escapeByte).join(""));

  /** @param {string} text */
  const percentDecode = (text) =>
    text.replace(/(?:%[0-9a-f]{2})+/gi, (run) =>
      native.decode(Uint8Array.from(run.slice(1).split("%"), (hex) => parseInt(hex, 16)), false));

  /** @param {string} field */
  function parseField(field) {
    const [name, ...value] = field.replaceAll("+", " ").split("=");
    return [percentDecode(name), percentDecode(value.join("="))];
  }

  /** @param {any} init @returns {string[][]} */
  function pairsOf(init) {
    if (Object(init) !== init) return textOf(init).replace(/^\?/, "").split("&").filter(Boolean).map(parseField);
    return Array.from(init[Symbol.iterator] ? init : Object.entries(init), (/** @type {any} */ entry) => {
      const pair = typeof entry === "object" ? [...entry] : [];
      if (pair.length !== 2) throw new TypeError("each query pair must be a name and a value");
      return pair.map(textOf);
    });
  }

  /** @param {unknown[]} given @param {number} count */
  function required(given, count) {
    if (given.length < count) throw new TypeError(`the ${given.length ? "value" : "name"} is missing`);
    return given.slice(0, count).map(textOf);
  }

  /** @param {unknown[]} given a name, and optionally a value */
  function matcher(given) {
    const wanted = required(given, given[1] === undefined ? 1 : 2);
    return (/** @type {string[]} */ pair) => wanted.every((text, i) => text === pair[i]);
  }

  /** The parameters that a script has changed. A URL keeps the spelling of its query until then. */
  const changed = new WeakSet();

  class URLSearchParams {
    #pairs;

    /** @param {unknown} [init] */
    constructor(init) {
      this.#pairs = pairsOf(init ?? "");
    }
    get size() {
      return this.#pairs.length;
    }
    /** @param {unknown[]} given */
    get(...given) {
      return this.getAll(...given)[0] ?? null;
    }
    /** @param {unknown[]} given */
    getAll(...given) {
      return this.#pairs.filter(matcher(required(given, 1))).map(([, value]) => value);
    }
    /** @param {unknown[]} given */
    has(...given) {
      return this.#pairs.some(matcher(given));
    }
    /** @param {unknown[]} given */
    append(...given) {
      this.#pairs.push(required(given, 2));
      changed.add(this);
    }
    /** @param {unknown[]} given */
    delete(...given) {
      const matches = matcher(given);
      this.#pairs = this.#pairs.filter((pair) => !matches(pair));
      changed.add(this);
    }
    /** @param {unknown[]} given */
    set(...given) {
      const [name, value] = required(given, 2);
      const first = this.#pairs.findIndex(matcher([name]));
      this.delete(name);
      this.#pairs.splice(first < 0 ? this.size : first, 0, [name, value]);
    }
    sort() {
      this.#pairs.sort(([a], [b]) => Number(a > b) - Number(a < b));
      changed.add(this);
    }
    *entries() {
      for (let i = 0; i < this.size; i++) yield [...this.#pairs[i]];
    }
    *keys() {
      for (const [name] of this) yield name;
    }
    *values() {
      for (const [, value] of this) yield value;
    }
    /** @param {Function} visit @param {unknown} self */
    forEach(visit, self) {
      for (const [name, value] of this) visit.call(self, value, name, this);
    }
    toString() {
      const encode = (/** @type {string} */ text) => percentEncode(text, /[^\w*. -]/gu).replaceAll(" ", "+");
      return this.#pairs.map((pair) => pair.map(encode).join("=")).join("&");
    }
    [Symbol.iterator]() {
      return this.entries();
    }
    get [Symbol.toStringTag]() {
      return "URLSearchParams";
    }
  }

  return { URLSearchParams, changed, percentEncode, percentDecode };
}
