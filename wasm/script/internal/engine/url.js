// @ts-check
// URL of the URL Standard, for absolute URLs. Only its searchParams can be changed. What it does not support throws a
// RangeError, also in canParse.

/** @param {Native} native */
// oxlint-disable-next-line no-unused-vars -- prelude.js calls it
function urlClasses(native) {
  const { URLSearchParams, changed, percentEncode, percentDecode } = urlQueries(native);
  const { invalid, parseIPv6, parseDomain } = urlHosts();
  const defaultPorts = new Map([["http:", 80], ["https:", 443], ["ws:", 80], ["wss:", 443], ["ftp:", 21]]);
  const reserved = {
    opaque: /[^ -~]/gu,
    fragment: /[^!-~]|["<>`]/gu,
    query: /[^!-~]|["<>]/gu,
    specialQuery: /[^!-~]|["<>']/gu,
    path: /[^!-~]|["<>`{}]/gu,
    userinfo: /[^\w!$%&'()*+,.~-]/gu,
  };

  /** @param {string} protocol */
  const isSpecial = (protocol) => defaultPorts.has(protocol) || protocol === "file:";

  /** @param {string} host @param {string} protocol */
  function parseHost(host, protocol) {
    if (host.startsWith("[") && host.endsWith("]")) return `[${parseIPv6(host.slice(1, -1))}]`;
    if (protocol === "file:") return host && parseDomain(percentDecode(host)).replace(/^localhost$/, "");
    if (isSpecial(protocol)) return parseDomain(percentDecode(host));
    if (host.includes("\0") || /[ <>[\\\]^|]/.test(host)) throw invalid();
    return percentEncode(host, reserved.opaque);
  }

  /** @param {string} authority @param {string} protocol */
  function parseAuthority(authority, protocol) {
    const userinfo = authority.slice(0, authority.lastIndexOf("@") + 1);
    const [, host, digits = ""] = /^(\[.*\]|[^:]*)(?::(\d*))?$/.exec(authority.slice(userinfo.length)) ?? [];
    const hostOnly = host === "" || protocol === "file:";
    if (host === undefined || +digits > 65535 || (hostOnly && host !== authority)) throw invalid();
    const [username, ...password] = userinfo.slice(0, -1).split(":");
    const hostname = parseHost(host, protocol);
    const port = digits === "" || +digits === defaultPorts.get(protocol) ? "" : String(+digits);
    return {
      username: percentEncode(username, reserved.userinfo),
      password: percentEncode(password.join(":"), reserved.userinfo),
      hostname,
      port,
      host: hostname + (port && ":" + port),
    };
  }

  /** @param {string} path */
  function parsePath(path) {
    if (!path.startsWith("/")) return percentEncode(path, reserved.opaque);
    const given = percentEncode(path, reserved.path).slice(1).split("/");
    const segments = [];
    for (const [i, segment] of given.entries()) {
      const dots = segment.replace(/%2e/gi, ".");
      if (dots === "..") segments.pop();
      if (dots !== "." && dots !== "..") segments.push(segment);
      else if (i === given.length - 1) segments.push("");
    }
    return "/" + segments.join("/");
  }

  /** Returns the authority, if there is one, and the path. @param {string} text @param {string} protocol */
  function splitLocation(text, protocol) {
    const rest = isSpecial(protocol) ? text.replaceAll("\\", "/") : text;
    const hasDrive = protocol === "file:" && /(^|\/)[a-z][:|]/i.test(rest);
    if (hasDrive && (!rest.startsWith("///") || /\||\.\.|%2e/i.test(rest))) {
      throw new RangeError("URL supports a drive letter only as in file:///C:/folder");
    }
    const pattern = defaultPorts.has(protocol) ? /^\/*([^/]*)(.*)$/s : /^\/\/([^/]*)(.*)$/s;
    const [, authority, path = rest] = pattern.exec(rest) ?? [];
    return isSpecial(protocol) ? { authority: authority ?? "", path: path.replace(/^\/?/, "/") } : { authority, path };
  }

  /** Removes the spaces and control characters that the standard ignores. @param {string} text */
  const strip = (text) => /[!-\uffff](.*[!-\uffff])?/s.exec(text)?.[0].replace(/[\t\n\r]/g, "") ?? "";

  /** @param {string} text */
  function parse(text) {
    const match = /^([a-z][a-z0-9+.-]*:)([^?#]*)(\?[^#]*)?(#.*)?$/is.exec(strip(text));
    if (!match) throw invalid();
    const [, scheme, location, query = "", fragment = ""] = match;
    const protocol = scheme.toLowerCase();
    const { authority, path } = splitLocation(location, protocol);
    const server = parseAuthority(authority ?? "", protocol);
    const pathname = parsePath(path);
    const userinfo = server.username + (server.password && ":" + server.password);
    const noAuthority = pathname.startsWith("//") ? "/." : "";
    const prefix = authority === undefined ? noAuthority : `//${userinfo}${userinfo && "@"}${server.host}`;
    return {
      ...server,
      protocol,
      pathname,
      beforeQuery: protocol + prefix + pathname,
      query: percentEncode(query, isSpecial(protocol) ? reserved.specialQuery : reserved.query),
      fragment: percentEncode(fragment, reserved.fragment),
    };
  }

  class URL {
    #parts;
    /** @type {InstanceType<typeof URLSearchParams> | undefined} */
    #parameters;

    /** @param {unknown} input @param {unknown} [base] */
    constructor(input, base) {
      if (base !== undefined) throw new RangeError("URL does not support a base");
      this.#parts = parse(`${input}`.toWellFormed());
    }

    /** @param {unknown} input @param {unknown} [base] */
    static canParse(input, base) {
      try {
        return Boolean(new URL(input, base));
      } catch (error) {
        if (error instanceof TypeError) return false;
        throw error;
      }
    }

    #query() {
      if (!this.#parameters || !changed.has(this.#parameters)) return this.#parts.query;
      return this.#parameters.size > 0 ? `?${this.#parameters}` : "";
    }

    /** @returns {string} */
    #origin() {
      const { protocol, host, pathname } = this.#parts;
      if (protocol === "blob:" && /^https?:/i.test(pathname) && URL.canParse(pathname)) {
        return new URL(pathname).#origin();
      }
      return defaultPorts.has(protocol) ? `${protocol}//${host}` : "null";
    }

    get searchParams() {
      this.#parameters ??= new URLSearchParams(this.#parts.query);
      return this.#parameters;
    }

    toString() {
      return this.#parts.beforeQuery + this.#query() + this.#parts.fragment;
    }

    toJSON() {
      return this.toString();
    }

    get [Symbol.toStringTag]() {
      return "URL";
    }

    static {
      /** @param {string} name @param {(url: URL) => string} read */
      const define = (name, read) =>
        Object.defineProperty(this.prototype, name, {
          enumerable: true,
          get() {
            return read(this);
          },
          set() {
            throw new RangeError(`URL does not support setting ${name}`);
          },
        });
      for (const name of ["protocol", "username", "password", "host", "hostname", "port", "pathname"]) {
        define(name, (url) => Reflect.get(url.#parts, name));
      }
      define("href", (url) => url.toString());
      define("origin", (url) => url.#origin());
      define("search", (url) => url.#query().replace(/^\?$/, ""));
      define("hash", (url) => url.#parts.fragment.replace(/^#$/, ""));
    }
  }

  return { URL, URLSearchParams };
}
