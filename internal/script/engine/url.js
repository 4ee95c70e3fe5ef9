// @ts-check
// Defines a read-only URL for absolute URLs, on which validation libraries rely. It accepts the common forms that the
// WHATWG standard accepts, but does not encode or resolve any part.
{
  const defaultPorts = new Map([["http:", 80], ["https:", 443], ["ws:", 80], ["wss:", 443], ["ftp:", 21]]);

  /** @param {string} text */
  const isIPv4 = (text) => /^((0|[1-9]\d{0,2})\.){4}$/.test(text + ".") && text.split(".").every((n) => +n < 256);

  /** @param {string} text */
  const isIPv6 = (text) => {
    const tail = text.slice(text.lastIndexOf(":") + 1);
    const halves = (isIPv4(tail) ? text.slice(0, -tail.length) + "0:0" : text).split("::");
    const groups = halves.flatMap((half) => (half === "" ? [] : half.split(":")));
    const complete = halves.length === 1 ? groups.length === 8 : halves.length === 2 && groups.length < 8;
    return complete && groups.every((group) => /^[0-9a-f]{1,4}$/i.test(group));
  };

  /** @param {string} host @param {boolean} special whether the scheme is one of the web */
  const isHost = (host, special) => {
    if (host.startsWith("[")) return isIPv6(host.slice(1, -1));
    if (/[^!-~\u00a0-\uffff]|[<>[\\\]^|]/.test(host)) return false;
    return !special || (host !== "" && !host.includes("%") && (!/(^|\.)\d+$/.test(host) || isIPv4(host)));
  };

  class URL {
    /** @param {unknown} input @param {unknown} [base] */
    constructor(input, base) {
      if (base !== undefined) throw new TypeError("URL does not support a base");
      const parts = /^([a-z][a-z0-9+.-]*:)([^?#]*)(\?[^#]*)?(#.*)?$/is.exec(String(input).trim());
      if (!parts) throw new TypeError("Invalid URL");
      const [, scheme, rest, search = "", hash = ""] = parts;
      this.protocol = scheme.toLowerCase();
      const special = defaultPorts.has(this.protocol);
      const location = (special ? /^\/*([^/]*)(.*)$/s : /^\/\/([^/]*)(.*)$/s).exec(rest);
      const authority = location?.[1] ?? "";
      const userinfo = authority.slice(0, authority.lastIndexOf("@") + 1);
      const [, host, port = ""] = /^(\[.*\]|[^:]*)(?::(\d*))?$/.exec(authority.slice(userinfo.length)) ?? [];
      if (host === undefined || !isHost(host, special) || +port > 65535) throw new TypeError("Invalid URL");
      const [username, ...password] = userinfo.slice(0, -1).split(":");
      this.username = username;
      this.password = password.join(":");
      this.hostname = special ? host.toLowerCase() : host;
      this.port = port === "" || +port === defaultPorts.get(this.protocol) ? "" : String(+port);
      this.host = this.hostname + (this.port && ":" + this.port);
      this.origin = special ? `${this.protocol}//${this.host}` : "null";
      this.pathname = location ? location[2] || (special ? "/" : "") : rest;
      this.search = search === "?" ? "" : search;
      this.hash = hash === "#" ? "" : hash;
      this.href = this.protocol + (location ? "//" + userinfo + this.host : "") + this.pathname + search + hash;
      Object.freeze(this);
    }

    /** @param {unknown} input */
    static canParse(input) {
      try {
        return Boolean(new URL(input));
      } catch {
        return false;
      }
    }

    toString() {
      return this.href;
    }

    toJSON() {
      return this.href;
    }
  }

  Object.assign(globalThis, { URL });
}
