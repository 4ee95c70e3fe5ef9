// @ts-check
// The host parsers of the URL Standard. They throw a TypeError for an invalid host, and a RangeError where the result
// would need the tables of IDNA.

// oxlint-disable-next-line no-unused-vars -- url.js calls it
function urlHosts() {
  const invalid = () => new TypeError("Invalid URL");

  /** @param {string} text */
  function ipv4Number(text) {
    if (/^0x[0-9a-f]*$/.test(text)) return parseInt("0" + text.slice(2), 16);
    if (!/^(0[0-7]*|[1-9]\d*)$/.test(text)) throw invalid();
    return parseInt(text, text.startsWith("0") ? 8 : 10);
  }

  /** @param {string} text */
  function parseIPv4(text) {
    const bytes = text.replace(/\.$/, "").split(".").map(ipv4Number);
    const rest = bytes.pop() ?? 0;
    if (bytes.length > 3 || bytes.some((n) => n > 255) || rest >= 256 ** (4 - bytes.length)) throw invalid();
    return [0, 1, 2, 3].map((i) => bytes[i] ?? (rest >>> (24 - 8 * i)) & 255);
  }

  /** @param {string} text */
  function parseIPv6(text) {
    const hex = text.replace(/:((?:(?:0|[1-9]\d*)\.){3}(?:0|[1-9]\d*))$/, (_, dotted) => {
      const [a, b, c, d] = parseIPv4(dotted);
      return `:${(a * 256 + b).toString(16)}:${(c * 256 + d).toString(16)}`;
    });
    const halves = hex.split("::").map((half) => (half === "" ? [] : half.split(":")));
    const missing = 8 - halves.flat().length;
    const complete = halves.length === 1 ? missing === 0 : halves.length === 2 && missing > 0;
    if (!complete || !halves.flat().every((group) => /^[0-9a-f]{1,4}$/i.test(group))) throw invalid();
    const groups = [...halves[0], ...Array(missing).fill("0"), ...(halves[1] ?? [])];
    const full = groups.map((group) => parseInt(group, 16).toString(16)).join(":");
    const [zeros] = [...(full.match(/\b0(:0)+\b/g) ?? [])].sort((a, b) => b.length - a.length);
    return zeros ? full.replace(new RegExp(`(^|:)${zeros}(:|$)`), "::") : full;
  }

  /** The bias adaptation of RFC 3492. @param {number} delta @param {number} count @param {boolean} first */
  function adapt(delta, count, first) {
    let rest = Math.floor(delta / (first ? 700 : 2));
    rest += Math.floor(rest / count);
    let bias = 0;
    for (; rest > 455; bias += 36) rest = Math.floor(rest / 35);
    return bias + Math.floor((36 * rest) / (rest + 38));
  }

  /** A variable-length integer of RFC 3492. @param {number} n @param {number} bias @returns {string} */
  function punycodeInteger(n, bias) {
    const digits = "abcdefghijklmnopqrstuvwxyz0123456789";
    const threshold = Math.min(Math.max(36 - bias, 1), 26);
    if (n < threshold) return digits[n];
    const [rest, base] = [n - threshold, 36 - threshold];
    return digits[threshold + (rest % base)] + punycodeInteger(Math.floor(rest / base), bias - 36);
  }

  /** @param {string} label */
  function punycode(label) {
    const basic = label.replace(/[^!-~]/g, "");
    if (basic === label) return label;
    const points = Array.from(label, (character) => character.charCodeAt(0));
    let text = `xn--${basic}${basic && "-"}`;
    let [next, delta, bias, handled] = [128, 0, 72, basic.length];
    for (const current of new Set(points.filter((point) => point >= 128).sort((a, b) => a - b))) {
      delta += (current - next) * (handled + 1);
      for (const point of points) {
        delta += Number(point < current);
        if (point !== current) continue;
        text += punycodeInteger(delta, bias);
        bias = adapt(delta, handled + 1, handled === basic.length);
        delta = 0;
        handled++;
      }
      delta++;
      next = current + 1;
    }
    return text;
  }

  // Latin, Greek, Cyrillic, kana, Han and Hangul letters, which IDNA only converts to lower case.
  const international = /^[!-~À-ÖØ-öø-įĴ-ľŁ-ňŊ-žά-ώЀ-џぁ-ゖァ-ヺー一-龥가-힣]{0,253}$/;

  /** @param {string} text percent-decoded */
  function parseDomain(text) {
    if (text === "" || /[^!-~\u00a1-\ufffc]|[#%/:<>?@[\\\]^|]/.test(text)) throw invalid();
    if (/[^!-~]/.test(text) && !international.test(text)) throw new RangeError(`URL does not support the host ${text}`);
    const domain = text.toLowerCase().split(".").map(punycode).join(".");
    return /(^|\.)(\d+|0x[0-9a-f]*)\.?$/.test(domain) ? parseIPv4(domain).join(".") : domain;
  }

  return { invalid, parseIPv6, parseDomain };
}
