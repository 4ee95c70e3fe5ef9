// @ts-check
// The arguments and the result of a script that authenticates. The host resets all variables after each login.

/**
 * @typedef {object} Shared what the prelude has for both kinds of script
 * @property {any} context the second argument of a transform
 * @property {(data: unknown) => Uint8Array} toBytes
 * @property {(value: unknown) => string} typeName
 * @property {(data: Uint8Array | undefined) => object | undefined} valueOf
 */

/** @param {Native} native @param {Shared} shared */
// oxlint-disable-next-line no-unused-vars -- prelude.js calls it
function loginFunctions(native, { context, toBytes, typeName, valueOf }) {
  const calls = { sha256: 72, hmac: 73, verifyPassword: 74 };
  const members = ["user", "account", "publish", "subscribe", "expires"];
  const isUnknown = (/** @type {string} */ member) => !members.includes(member);
  /** A shorter secret would be found in ordinary words, and be revealed by the gaps. */
  const minHiddenLength = 4;
  /** The end of the times that the broker can hold, in milliseconds. */
  const maxTime = 9e12;
  const content = (/** @type {unknown} */ data) => (typeof data === "string" ? data : toBytes(data));

  /** @type {string | undefined} */
  let rejection;
  /** @type {string[]} */
  let secrets = [];

  /** Removes the attempt's password and token from a text for the log. @param {string} text */
  function hide(text) {
    const hidden = secrets.filter((secret) => secret.length >= minHiddenLength);
    const forms = hidden.flatMap((secret) => [JSON.stringify(secret).slice(1, -1), secret]);
    forms.sort((a, b) => b.length - a.length);
    return forms.reduce((rest, form) => rest.replaceAll(form, "\uFFFF"), text).replaceAll("\uFFFF", "[REDACTED]");
  }

  /** Returns what the log says of an exception. @param {unknown} thrown @param {string} described */
  function describe(thrown, described) {
    if (rejection !== undefined) return hide(rejection); // as in: throw ctx.reject(reason)
    const quotesData = thrown instanceof SyntaxError && secrets.length > 0; // a part of a token or of a value
    return quotesData ? "SyntaxError" : hide(described);
  }

  /** @param {string} what @param {unknown} value @returns {string} */
  function text(what, value) {
    if (typeof value !== "string") throw new TypeError(`${what} must be a string, not ${typeName(value)}`);
    return value;
  }

  /** @param {string} what @param {unknown} value */
  function name(what, value) {
    if (typeof value === "string" && value !== "" && native.isPrintable(value)) return value;
    const fault = text(what, value) === "" ? "must not be empty" : "has a control character or half of a character";
    throw new TypeError(`${what} ${fault}`);
  }

  /** @param {string} what @param {unknown} list */
  function subjects(what, list) {
    if (!Array.isArray(list)) {
      throw new TypeError(`${what} must be a list, not ${typeName(list)}: use [] for no subjects, or leave it out`);
    }
    const checked = [];
    for (let i = 0; i < list.length; i++) checked.push(name("a subject", list[i]));
    return checked;
  }

  /** Returns an expiry in milliseconds since 1970. @param {string} what @param {unknown} value */
  function time(what, value) {
    const milliseconds = value instanceof Date ? value.getTime() : typeof value === "number" ? value * 1000 : NaN;
    if (!(milliseconds >= 1 && milliseconds < maxTime)) {
      throw new RangeError(`${what} must be a Date or the seconds since 1970, before the year 2255`);
    }
    return milliseconds;
  }

  /**
   * Checks a member of a result. One that is present but undefined is an error, as it must not lift a restriction.
   * @template T @param {any} result @param {string} member @param {(what: string, value: unknown) => T} check
   */
  function optional(result, member, check) {
    return Object.hasOwn(result, member) ? check(member, result[member]) : undefined;
  }

  /** Returns undefined for "not mine", or the list that put_verdict reads. @param {any} result */
  function verdictOf(result) {
    if (rejection !== undefined) return [hide(rejection)];
    if (result === undefined) return undefined;
    const prototype = typeof result === "object" && result !== null && Object.getPrototypeOf(result);
    if (prototype !== Object.prototype && prototype !== null) {
      throw new TypeError(`the result must be a plain object with user, or undefined, not ${typeName(result)}`);
    }
    const unknown = Object.getOwnPropertyNames(result).find(isUnknown);
    if (unknown !== undefined) {
      throw new TypeError(`the result has the unknown member "${unknown}", want: ${members.join(", ")}`);
    }
    return [
      undefined,
      name("user", Object.hasOwn(result, "user") ? result.user : undefined),
      optional(result, "account", name) ?? "",
      optional(result, "publish", subjects),
      optional(result, "subscribe", subjects),
      optional(result, "expires", time),
    ];
  }

  /**
   * @param {string} user @param {string} password @param {string} token @param {string} client
   * @param {string} remote an address with a port, or "" @param {string} connection
   */
  function beginLogin(user, password, token, client, remote, connection) {
    secrets = [password, token];
    const address = remote[0] === "[" ? remote.slice(1, remote.lastIndexOf("]")) : remote.slice(0, remote.indexOf(":"));
    return { user, password, token, client, address, connection };
  }

  const { config, log, now, ask, count, state } = context;
  const loginContext = {
    config, log, now, ask, count, state,
    reject(reason = "rejected") {
      rejection = `${reason}`.toWellFormed();
    },
    /** @param {string} bucket */
    kv: (bucket) => ({ get: (/** @type {unknown} */ key) => valueOf(native.lookup(`${bucket}`, text("a key", key))) }),
    /** @param {unknown} data */
    sha256: (data) => native.compute(calls.sha256, "", content(data)),
    /** @param {unknown} key @param {unknown} data */
    hmac: (key, data) => native.compute(calls.hmac, content(key), content(data)),
    /** @param {unknown} hash @param {unknown} password */
    verifyPassword: (hash, password) =>
      native.compute(calls.verifyPassword, text("a hash", hash), text("a password", password)),
    /** @param {{user?: string, account?: string}} change */
    announce(change = {}) {
      if (typeof change !== "object" || Object.keys(change).some((key) => key !== "user" && key !== "account")) {
        throw new TypeError("ctx.announce takes an object with user, account, both or neither");
      }
      native.announce(optional(change, "account", name) ?? "", optional(change, "user", name) ?? "");
    },
  };

  return { context: loginContext, beginLogin, verdictOf, hide, describe };
}
