// @ts-check
// The arguments and the result of a script that authenticates. The host resets all variables after each login.

/**
 * @typedef {object} Shared what the prelude has for both kinds of script
 * @property {any} context the second argument of a transform
 * @property {(value: unknown) => string} typeName
 * @property {(data: Uint8Array | undefined) => object | undefined} valueOf
 */

/** @param {Native} native @param {Shared} shared */
// oxlint-disable-next-line no-unused-vars -- prelude.js calls it
function loginFunctions(native, { context, typeName, valueOf }) {
  const calls = { verifyPassword: 74 };
  const members = [
    "user", "display_name", "account", "publish", "subscribe", "allow_responses", "expires", "tags", "max_payload",
    "max_subscriptions", "streams", "kv", "objects",
  ];
  const rightKinds = ["streams", "kv", "objects"];
  const permissionLists = ["allow", "deny", "authorize", "allow_topics", "deny_topics"];
  /** @type {Record<string, number>} */
  const nanosecondsPer = { ns: 1, us: 1e3, "\u00B5s": 1e3, ms: 1e6, s: 1e9, m: 60e9, h: 3600e9 };
  const defaultMaxResponses = 1;
  const defaultResponseExpiry = 2 * nanosecondsPer.m;
  /** A shorter secret would be found in ordinary words, and be revealed by the gaps. */
  const minHiddenLength = 4;
  /** The end of the times that the broker can hold, in milliseconds. */
  const maxTime = 9e12;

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

  /** @param {string} what @param {unknown} list @param {string} kind of the elements, such as "subject" */
  function names(what, list, kind) {
    if (!Array.isArray(list)) {
      throw new TypeError(`${what} must be a list, not ${typeName(list)}: use [] for no ${kind}s, or leave it out`);
    }
    const checked = [];
    for (let i = 0; i < list.length; i++) checked.push(name(`a ${kind}`, list[i]));
    return checked;
  }

  /** @param {string} what @param {unknown} list */
  function tags(what, list) {
    return names(what, list, "tag");
  }

  /** It grants nothing, so it may be empty. @param {string} what @param {unknown} value */
  function displayName(what, value) {
    return (value ?? "") === "" ? undefined : name(what, value);
  }

  /** @param {unknown} value */
  function isPlain(value) {
    const prototype = typeof value === "object" && value !== null && Object.getPrototypeOf(value);
    return prototype === Object.prototype || prototype === null;
  }

  /** @param {string} what @param {unknown} object @param {string[]} known */
  function checkMembers(what, object, known) {
    const unknown = Object.getOwnPropertyNames(object).find((member) => !known.includes(member));
    if (unknown !== undefined) {
      throw new TypeError(`${what} has the unknown member "${unknown}", want: ${known.join(", ")}`);
    }
  }

  /** Text that is still JSON is no subject: it would deny nothing. @param {string} what @param {unknown} value */
  function oneOrMany(what, value) {
    const isSubject = typeof value === "string" && !/^(\[|\{\s*["}])/.test(value);
    return names(what, isSubject ? [value] : value, "subject");
  }

  /** Returns the lists in the order of permissionLists. @param {string} what @param {unknown} value */
  function permission(what, value) {
    if (Array.isArray(value) || !isPlain(value)) return [oneOrMany(what, value), undefined];
    checkMembers(what, value, permissionLists);
    const lists = permissionLists.map((list) => optional(value, list, oneOrMany));
    if (!lists.some(Boolean)) throw new TypeError(`${what} must have allow or deny`);
    const [allow, deny, authorize, allowTopics, denyTopics] = lists;
    const defaultAllow = authorize || allowTopics ? [] : undefined;
    return [allow ?? defaultAllow, deny, authorize, allowTopics, denyTopics];
  }

  /** Returns the kind, name and access of each right in one list. @param {string} kind @param {any} value */
  function rightsOfKind(kind, value) {
    if (!isPlain(value)) throw new TypeError(`${kind} must be an object such as { NAME: "read" }, or {} for no rights`);
    return Object.getOwnPropertyNames(value).flatMap((key) => [
      kind, name(`a name in ${kind}`, key), name(`a right in ${kind}`, value[key]),
    ]);
  }

  /** Returns the lists of a permission that allows only what it names. @param {unknown[] | undefined} lists */
  function closed(lists) {
    return [lists?.[0] ?? [], ...(lists?.slice(1) ?? [])];
  }

  /** @param {string} what @param {unknown} value */
  function integer(what, value) {
    if (typeof value === "number" && (value | 0) === value) return value;
    throw new TypeError(`${what} must be an integer of 32 bits`);
  }

  /**
   * Reads a limit as a user JWT has it, where -1 sets none and 0 allows nothing. In an identity the two are swapped.
   * @param {string} what @param {unknown} value
   */
  function limit(what, value) {
    const isValid = typeof value === "number" && (value | 0) === value && value >= -1;
    if (!isValid) throw new RangeError(`${what} must be an integer from 0 to 2147483647, or -1 for no limit`);
    if (value === -1) return undefined;
    return value === 0 ? -1 : value;
  }

  /** Returns the nanoseconds of a text such as "1m30s". @param {string} what @param {unknown} value */
  function duration(what, value) {
    const written = text(what, value);
    let total = 0;
    const sign = written.replace(/(\d*\.?\d+)([nu\u00B5m]?s|m|h)/g, (_, number, unit) => {
      total += number * nanosecondsPer[unit];
      return "";
    });
    const wellFormed = sign !== written && sign === (written[0] === "-" ? "-" : "");
    if (!wellFormed || total >= 2 ** 63) throw new RangeError(`${what} must be a duration, such as "1m"`);
    return Math.round(sign ? -total : total);
  }

  /** Returns the number of replies and their time limit. @param {string} what @param {unknown} value */
  function responses(what, value) {
    if (value === false) return undefined;
    const limits = value === true ? {} : value;
    if (!isPlain(limits)) throw new TypeError(`${what} must be true, false, or an object with max or expires`);
    checkMembers(what, limits, ["max", "expires"]);
    return [
      optional(limits, "max", integer) || defaultMaxResponses,
      optional(limits, "expires", duration) || defaultResponseExpiry,
    ];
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
    if (!isPlain(result)) {
      throw new TypeError(`the result must be a plain object with user, or undefined, not ${typeName(result)}`);
    }
    checkMembers("the result", result, members);
    const replies = optional(result, "allow_responses", responses);
    const publish = optional(result, "publish", permission);
    const subscribe = optional(result, "subscribe", permission);
    const hasRights = rightKinds.some((kind) => Object.hasOwn(result, kind));
    return [
      undefined,
      name("user", Object.hasOwn(result, "user") ? result.user : undefined),
      optional(result, "account", name) ?? "",
      replies || hasRights ? closed(publish) : publish, // as in the configuration
      hasRights ? closed(subscribe) : subscribe,
      replies,
      optional(result, "expires", time),
      optional(result, "display_name", displayName),
      optional(result, "tags", tags),
      optional(result, "max_payload", limit),
      optional(result, "max_subscriptions", limit),
      hasRights ? rightKinds.flatMap((kind) => optional(result, kind, rightsOfKind) ?? []) : undefined,
    ];
  }

  /**
   * @param {string} user @param {string} password @param {string} token @param {string} client
   * @param {string} remote an address with a port, or "" @param {string} connection
   * @param {string} details further members as JSON, or ""
   */
  function beginLogin(user, password, token, client, remote, connection, details) {
    secrets = [password, token];
    const address = remote[0] === "[" ? remote.slice(1, remote.lastIndexOf("]")) : remote.slice(0, remote.indexOf(":"));
    const clientId = connection === "MQTT" || connection === "MQTT_WS" ? client : "";
    const attempt = { user, password, token, client, address, connection, client_id: clientId, recheck: false };
    return details === "" ? attempt : Object.assign(attempt, JSON.parse(details));
  }

  /** Returns the first argument of the export authorize. @param {string} json */
  function beginRequest(json) {
    loginContext.announce = () => {
      throw new TypeError("ctx.announce is not available in authorize"); // each re-check would start the next one
    };
    const request = JSON.parse(json);
    request.tags ??= [];
    request.topic ??= "";
    request.client_id ??= "";
    return request;
  }

  /** Returns the answer, or the reason for a no. @param {unknown} result */
  function decisionOf(result) {
    if (rejection !== undefined) return rejection;
    if (result === undefined || typeof result === "boolean") return result;
    throw new TypeError(`authorize must return true, false or undefined, not ${typeName(result)}`);
  }

  const { config, log, now, ask, count, state, increment, sha256, hmac, subjectToken, topicLevel, keyToken } = context;
  const loginContext = {
    config, log, now, ask, count, state, increment, sha256, hmac, subjectToken, topicLevel, keyToken,
    reject(reason = "rejected") {
      rejection = `${reason}`.toWellFormed();
    },
    /** @param {string} bucket */
    kv: (bucket) => ({ get: (/** @type {unknown} */ key) => valueOf(native.lookup(`${bucket}`, text("a key", key))) }),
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

  return { context: loginContext, beginLogin, verdictOf, beginRequest, decisionOf, hide, describe };
}
