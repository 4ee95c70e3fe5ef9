// @ts-check
// Runs before a script. It defines the globals that JavaScript itself lacks, and returns ctx and the functions that the
// C code calls. The value of this file is its only expression.

/**
 * @typedef {object} Native the functions of src/native.h and src/login.h
 * @property {(reason: string) => undefined} reject
 * @property {(index: number) => any} batch
 * @property {() => object} publisher
 * @property {(bucket: string, key: string) => Uint8Array | undefined} lookup
 * @property {(key: string, delta: number, ttl: number) => number} increment
 * @property {(subject: string, body: Uint8Array) => Uint8Array} ask
 * @property {(subject: string, header: string, body: Uint8Array, qos: number, retain: boolean) => void} publish
 * @property {(key: string) => Uint8Array | undefined} stateGet
 * @property {(key: string, value: Uint8Array) => boolean} statePut
 * @property {(name: string, n: number) => boolean} count
 * @property {(level: number, line: string) => void} log
 * @property {(message: object) => Uint8Array} peek
 * @property {() => void} looked
 * @property {(into: Uint8Array) => void} random
 * @property {() => number} randomNumber
 * @property {(text: string) => Uint8Array} encode
 * @property {(call: number, key: Uint8Array | string, data: Uint8Array | string) => string | boolean} compute
 * @property {(text: string) => boolean} isPrintable
 * @property {(account: string, key: string) => void} announce
 * @property {(bytes: Uint8Array, fatal: boolean, forScript?: boolean) => string} decode
 */

// oxlint-disable-next-line no-unused-expressions
(/** @param {Native} native @param {object} messagePrototype @param {string} optionsText */
function (native, messagePrototype, optionsText) {
  /** @type {{config: string, grants: string[] | null, authenticates: boolean}} */
  const options = JSON.parse(optionsText);
  const grants = options.grants ?? [];

  /**
   * Returns a native function, or one that throws if its grant is missing.
   * @template {Function} F @param {string} grant @param {string} user @param {F} call @returns {F}
   */
  function granted(grant, user, call) {
    const refuse = () => {
      throw new Error(`${user} needs the grant "${grant}"`);
    };
    return grants.includes(grant) ? call : /** @type {any} */ (refuse);
  }

  /** @param {unknown} value */
  function typeName(value) {
    if (value === null || value === undefined) return String(value);
    const name = typeof value === "object" ? Object.prototype.toString.call(value).slice(8, -1) : typeof value;
    return (/^[aeioAEIO]/.test(name) ? "an " : "a ") + name;
  }

  /** @param {unknown} data @returns {Uint8Array} */
  function toBytes(data) {
    if (data instanceof Uint8Array) return data;
    if (typeof data === "string") return native.encode(data);
    if (data instanceof ArrayBuffer) return new Uint8Array(data);
    if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
    throw new TypeError(`data must be a Uint8Array or a string, not ${typeName(data)}`);
  }

  /** Writes a BigInt as a JSON number. @param {string} _ @param {unknown} value */
  function jsonReplacer(_, value) {
    if (value instanceof Promise) throw new TypeError("a Promise cannot be written as JSON; await it");
    return typeof value === "bigint" ? /** @type {any} */ (JSON).rawJSON(String(value)) : value;
  }

  /** Returns the JSON value of a probe, which reports any access and ends the call there. @param {object} value */
  function watched(value) {
    const getTrap = () => {
      native.looked();
      throw new TypeError("a probe has no content");
    };
    return new Proxy(value, new Proxy({}, { get: getTrap }));
  }

  // --- Headers ---

  /** @param {string} character */
  const isBlank = (character) => character === " " || character === "\t";

  /** Returns the value of a header line. Unlike trim, it keeps the spaces of Unicode. @param {string} line */
  function valueOfLine(line) {
    let start = line.indexOf(":") + 1;
    let end = line.length;
    while (isBlank(line[start])) start++;
    while (end > start && isBlank(line[end - 1])) end--;
    return line.slice(start, end);
  }

  /**
   * Returns the lines of a block with their blanks, last first, by the line that headerLine makes of each.
   * @param {string[]} lines
   */
  function originalLines(lines) {
    return Map.groupBy(lines.filter(Boolean).reverse(), (line) => {
      const colon = line.indexOf(":");
      if (colon <= 0) throw new TypeError("the message has a header line without a name, which would be lost");
      return `${line.slice(0, colon)}: ${valueOfLine(line)}`;
    });
  }

  /** @param {object} headers @param {string} name */
  function spellings(headers, name) {
    const wanted = name.toLowerCase();
    return Object.keys(headers).filter((key) => key.toLowerCase() === wanted);
  }

  /** @param {any} headers @param {string} name @param {string} value */
  function appendHeader(headers, name, value) {
    const all = Object.hasOwn(headers, name) ? [headers[name], value].flat() : value;
    Object.defineProperty(headers, name, { value: all, enumerable: true, writable: true, configurable: true });
  }

  /** @param {any} headers @param {string} name @returns {string[]} */
  function headerValues(headers, name) {
    return spellings(headers, name).flatMap((key) => headers[key]);
  }

  /** @param {any} headers @param {string} name */
  function deleteHeader(headers, name) {
    for (const key of spellings(headers, name)) delete headers[key];
  }

  // Each header is an own property, which can hide a method. Hence no method calls another.
  class Headers {
    /** @param {string} name */
    get(name) {
      return headerValues(this, name)[0];
    }
    /** @param {string} name */
    values(name) {
      return headerValues(this, name);
    }
    /** @param {string} name */
    has(name) {
      return spellings(this, name).length > 0;
    }
    /** @param {string} name @param {string} value */
    set(name, value) {
      deleteHeader(this, name);
      appendHeader(this, name, value);
    }
    /** @param {string} name @param {string} value */
    append(name, value) {
      appendHeader(this, name, value);
    }
    /** @param {string} name */
    delete(name) {
      deleteHeader(this, name);
    }
  }

  /** @param {string} block */
  function parseHeaders(block) {
    /** @type {Map<string, string[]>} */
    const values = new Map();
    for (const line of block.split("\r\n").slice(1)) {
      const colon = line.indexOf(":");
      if (colon <= 0) continue;
      const name = line.slice(0, colon);
      if (!values.has(name)) values.set(name, []);
      values.get(name)?.push(valueOfLine(line));
    }
    const headers = new Headers();
    for (const [name, all] of values) {
      const value = all.length === 1 ? all[0] : all;
      Object.defineProperty(headers, name, { value, enumerable: true, writable: true, configurable: true });
    }
    return headers;
  }

  /** @param {object} headers @param {string} block */
  function sameHeaders(headers, block) {
    return JSON.stringify(headers) === JSON.stringify(parseHeaders(block));
  }

  /** @param {string} name @param {unknown} value */
  function headerLine(name, value) {
    if (!/^[!-9;-~]+$/.test(name)) throw new TypeError(`${JSON.stringify(name)} is not a valid header name`);
    if (typeof value === "object" || typeof value === "function" || typeof value === "symbol") {
      throw new TypeError(`the header ${name} must be a string, not ${typeName(value)}`);
    }
    const text = String(value);
    if (text.includes("\r") || text.includes("\n") || text.includes("\0")) {
      throw new TypeError(`the header ${name} has a line break or a NUL`);
    }
    return `${name}: ${text}`;
  }

  /**
   * Returns a header block, with the status of the original one.
   * @param {unknown} headers @param {string} original
   */
  function formatHeaders(headers, original) {
    if (headers === null) return "";
    if (typeof headers !== "object" || !(headers instanceof Map || typeName(headers) === "an Object")) {
      throw new TypeError(`the result's headers must be an object, not ${typeName(headers)}`);
    }
    const [status, ...before] = (original || "NATS/1.0").split("\r\n");
    const originals = originalLines(before);
    let lines = "";
    for (const [name, values] of headers instanceof Map ? headers : Object.entries(headers)) {
      for (const value of Array.isArray(values) ? values : [values]) {
        if (value === undefined || value === null) continue;
        const line = headerLine(name, value);
        const untouched = originals.get(line)?.pop();
        lines += (untouched?.replace(/: ?/, ": ") ?? line) + "\r\n";
      }
    }
    return lines === "" && status === "NATS/1.0" ? "" : `${status}\r\n${lines}\r\n`;
  }

  // --- Logging ---

  let showing = false; // logging a message does not count as reading its payload

  /** @param {unknown} value */
  function show(value) {
    if (typeof value !== "object" || value === null || value instanceof Error) return String(value);
    try {
      showing = true;
      return JSON.stringify(value, jsonReplacer) ?? typeName(value);
    } catch {
      return typeName(value); // it is cyclic
    } finally {
      showing = false;
    }
  }

  /** @type {Record<string, (value: any) => unknown>} */
  const conversions = { "%d": Number, "%i": parseInt, "%f": parseFloat, "%j": JSON.stringify, "%c": () => "" };

  /** Joins values, of which the first may have placeholders such as %s. @param {unknown[]} values */
  function format(values) {
    const [first, ...rest] = values;
    if (typeof first !== "string" || rest.length === 0) return values.map(show).join(" ");
    const text = first.replace(/%[sdifjoOc%]/g, (placeholder) => {
      if (placeholder === "%%") return "%";
      if (rest.length === 0) return placeholder;
      const value = rest.shift();
      return String(typeof value === "bigint" ? value : (conversions[placeholder] ?? show)(value));
    });
    return [text, ...rest.map(show)].join(" ");
  }

  /** @param {string} text */
  const hide = (text) => (login ? login.hide(text) : text);

  /** @param {number} level */
  function logger(level) {
    return (/** @type {unknown[]} */ ...values) => native.log(level, hide(format(values)).toWellFormed());
  }

  const levels = { debug: logger(-4), info: logger(0), warn: logger(4), error: logger(8) };

  let parserStack = "";

  /**
   * Records where the parser fails. The stack of an error in a regular expression does not have that position.
   * @param {boolean} on
   */
  function watchParser(on) {
    const record = (/** @type {unknown} */ _, /** @type {any[]} */ [site]) => {
      if (site) parserStack = `${site.getFileName()}:${site.getLineNumber()}:${site.getColumnNumber()}`;
      return "";
    };
    Object.assign(Error, { prepareStackTrace: on ? record : undefined });
  }

  /** @param {unknown} thrown @param {string | undefined} backtrace */
  function report(thrown, backtrace) {
    try {
      const isError = thrown instanceof Error;
      const described = isError ? `${thrown.name}: ${thrown.message}` : `uncaught ${show(thrown)}`;
      const text = login ? login.describe(thrown, described) : described;
      return `${text.slice(0, 2000).toWellFormed()}\0${(isError && thrown.stack) || backtrace || parserStack}`;
    } catch {
      return `uncaught exception\0${backtrace || ""}`;
    }
  }

  // --- The second argument of a script ---

  class Value {
    /** @param {Uint8Array} data */
    constructor(data) {
      this.data = data;
    }
    text() {
      return native.decode(this.data, true);
    }
    json() {
      return JSON.parse(native.decode(this.data, true));
    }
  }

  /** @param {Uint8Array | undefined} data */
  const valueOf = (data) => data && new Value(data);

  /** Text and bytes are sent as they are, and everything else as JSON. @param {unknown} value */
  function bodyOf(value) {
    const isBytes = value instanceof ArrayBuffer || ArrayBuffer.isView(value);
    if (value instanceof Value) return value.data;
    return toBytes(isBytes || typeof value === "string" ? value : (JSON.stringify(value, jsonReplacer) ?? ""));
  }

  /** @param {string} name @param {number} n */
  function integer(name, n) {
    if (!Number.isSafeInteger(n)) throw new TypeError(`${name} must be an integer, not ${show(n)}`);
    return n;
  }

  /** @param {unknown} subject @param {unknown} body @param {any} settings */
  function publish(subject, body, settings = {}) {
    if (options.authenticates) throw new TypeError("only a transform can call ctx.publish");
    if (typeof subject !== "string") throw new TypeError(`the subject must be a string, not ${typeName(subject)}`);
    if (typeName(settings) !== "an Object") {
      throw new TypeError(`the options of ctx.publish must be an object, not ${typeName(settings)}`);
    }
    const { headers = null, qos = 0, retain = false, ...others } = settings;
    for (const name in others) {
      throw new TypeError(`ctx.publish has no option ${JSON.stringify(name)}; it has headers, qos and retain`);
    }
    if (qos !== 0 && qos !== 1) throw new RangeError(`qos must be the number 0 or 1, not ${show(qos)}`);
    if (typeof retain !== "boolean") throw new TypeError(`retain must be true or false, not ${typeName(retain)}`);
    const header = formatHeaders(headers, "").toWellFormed();
    native.publish(subject.toWellFormed(), header, bodyOf(body), qos, retain);
  }

  /** Encodes a name as auth.SubjectToken does in Go. @param {unknown} name */
  function subjectToken(name) {
    if (typeof name !== "string") throw new TypeError(`a name must be a string, not ${typeName(name)}`);
    if (/^[A-Za-z0-9][\w@-]*$/.test(name)) return name;
    const percent = (/** @type {string} */ c) => `%${c.charCodeAt(0).toString(16).toUpperCase()}`;
    return encodeURIComponent(name).replace(/^_|[.!~*'()]/g, percent).replaceAll("%40", "@") || "%";
  }

  /** Encodes a name as auth.TopicLevel does in Go. @param {string} name */
  function topicLevel(name) {
    const token = subjectToken(name);
    const isNoLevel = /^$|[/+#\p{Cc}]|[^\P{White_Space} ]|(^|\.)[*>](\.|$)/u.test(name);
    return isNoLevel ? `${token}//*` : name.replaceAll(".", "//").replaceAll(" ", "/%20");
  }

  /** Encodes a name as auth.KeyToken does in Go. @param {string} name */
  const keyToken = (name) => subjectToken(name).replaceAll("%", "=").replaceAll("@", "=40");

  const digestCalls = { sha256: 72, hmac: 73 };
  const content = (/** @type {unknown} */ data) => (typeof data === "string" ? data : toBytes(data));

  const stateGet = granted("state", "ctx.state", native.stateGet);
  const statePut = granted("state", "ctx.state", native.statePut);
  const count = granted("metrics", "ctx.count", native.count);
  /** @type {Record<number, string>} */
  const hooks = { 1: "publish", 2: "import", 4: "export", 8: "deliver", 16: "ingest" };

  const context = {
    config: JSON.parse(options.config),
    reject: (reason = "rejected") => native.reject(`${reason}`.toWellFormed()),
    log: Object.assign(logger(0), levels),
    now: () => Date.now(),
    subjectToken,
    topicLevel,
    keyToken,
    /** @param {unknown} data */
    sha256: (data) => native.compute(digestCalls.sha256, "", content(data)),
    /** @param {unknown} key @param {unknown} data */
    hmac(key, data) {
      if (key === undefined || key === null) throw new TypeError(`the key of ctx.hmac is ${key}`);
      return native.compute(digestCalls.hmac, content(key), content(data));
    },
    get publisher() {
      return native.publisher();
    },
    get hook() {
      return hooks[native.batch(0)];
    },
    get account() {
      return native.batch(1);
    },
    get connection() {
      return native.batch(2);
    },
    get subscriber() {
      return native.batch(3);
    },
    /** @param {string} bucket */
    kv: (bucket) => ({ get: (/** @type {string} */ key) => valueOf(native.lookup(`${bucket}`, `${key}`)) }),
    /** @param {string} key */
    increment: (key, delta = 1, ttl = 0) =>
      native.increment(`${key}`, integer("delta", delta), integer("ttl", ttl) * 1e6),
    /** @param {string} subject @param {unknown} body */
    ask: (subject, body) => new Value(native.ask(`${subject}`, bodyOf(body))),
    publish,
    /** @param {string} name */
    count(name, n = 1) {
      if (!count(`${name}`, integer("n", n))) {
        throw new RangeError(`cannot count "${name}": a name has up to 64 of a-z, 0-9 and _, and begins with a letter`);
      }
    },
    state: {
      /** @param {string} key */
      get: (key) => valueOf(stateGet(`${key}`)),
      /** @param {string} key @param {unknown} value */
      set(key, value) {
        if (!statePut(`${key}`, bodyOf(value))) throw new RangeError("ctx.state is full");
      },
      /** @param {string} key */
      delete(key) {
        statePut(`${key}`, new Uint8Array());
      },
    },
  };

  const login = options.authenticates ? loginFunctions(native, { context, typeName, valueOf }) : undefined;

  // --- Globals ---

  const fillRandom = granted("random", "crypto", native.random);

  /** @template {ArrayBufferView} T @param {T} array */
  function getRandomValues(array) {
    if (!/(Int|Uint)\d+(Clamped)?Array$/.test(typeName(array))) {
      throw new TypeError(`getRandomValues takes an array of integers, not ${typeName(array)}`);
    }
    if (array.byteLength > 65536) throw new RangeError("getRandomValues fills at most 65536 bytes");
    fillRandom(toBytes(array));
    return array;
  }

  function randomUUID() {
    const bytes = getRandomValues(new Uint8Array(16));
    bytes[6] = (bytes[6] & 0x0f) | 0x40; // version 4
    bytes[8] = (bytes[8] & 0x3f) | 0x80; // the standard variant
    const hex = Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join("");
    return hex.replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  }

  Math.random = native.randomNumber;

  // A number from JSON would lose its digits on the way through a string.
  const parseText = parseFloat;
  Number.parseFloat = (value) => (typeof value === "number" && value !== 0 ? value : parseText(value));
  globalThis.parseFloat = Number.parseFloat;

  // Binary encoders write a long integer of JSON with this method.
  const { setFloat64 } = DataView.prototype;
  DataView.prototype.setFloat64 = function (at, value, littleEndian) {
    const digits = Math.abs(value) > Number.MAX_SAFE_INTEGER ? String(value) : "";
    if (/^-?\d+$/.test(digits)) {
      // The digits of an ordinary number are those of the float, or the shortest that identify it.
      const spellings = [100, undefined].map((places) => Number(value).toExponential(places).replace(/\.|0*e.*/g, ""));
      if (!spellings.includes(digits.replace(/0+$/, ""))) {
        throw new RangeError(`a float cannot hold ${digits}; encode BigInt(value)`);
      }
    }
    setFloat64.call(this, at, value, littleEndian);
  };

  Object.assign(Error, { stackTraceLimit: 30 }); // enough to reach the script from inside a library
  Object.assign(globalThis, {
    console: { ...levels, log: levels.info },
    crypto: { getRandomValues, randomUUID },
    ...encodingClasses(native, toBytes),
    ...urlClasses(native),
  });
  Object.defineProperty(messagePrototype, "toJSON", {
    /** @this {{subject: string, reply: string, headers: object, text(): string}} */
    value() {
      const text = showing ? native.decode(native.peek(this), false) : this.text();
      return { subject: this.subject, reply: this.reply, headers: this.headers, text };
    },
  });

  return {
    context, jsonReplacer, parseHeaders, sameHeaders, formatHeaders, toBytes, typeName, watched, watchParser, report,
    ...login,
  };
});
