// @ts-check
// QuickJS has no locales, and its methods ignore the arguments for them. These give the results of Node.js in the
// locale en-US and the time zone UTC, or throw.
{
  /**
   * Replaces a method by one that refuses other locales and all options.
   * @param {object} prototype @param {string} name @param {(self: any, ...operands: any[]) => unknown} method
   */
  const define = (prototype, name, method) => {
    /** @this {unknown} @param {unknown[]} all */
    function value(...all) {
      const [locale = "en", options] = all.slice(method.length - 1);
      if ((locale !== "en" && locale !== "en-US") || options !== undefined) {
        throw new RangeError(`${name} supports only the locale en-US, without options`);
      }
      return method(this, ...all);
    }
    Object.defineProperty(prototype, name, { value, writable: true, configurable: true });
  };

  /** Groups the digits, and rounds to three decimal places. @param {number | bigint} number */
  const formatNumber = (number) => {
    const [, whole, fraction = ""] = /^-?(\d+)(?:\.(\d+))?$/.exec(String(number)) ?? [];
    if (whole === undefined) throw new RangeError(`toLocaleString does not support ${number}`);
    const thousandths = (BigInt(whole + fraction.padEnd(4, "0").slice(0, 4)) + 5n) / 10n;
    const digits = String(thousandths).padStart(4, "0");
    const sign = number < 0 || Object.is(number, -0) ? "-" : "";
    return sign + digits.slice(0, -3).replace(/\B(?=(...)+$)/g, ",") + `.${digits.slice(-3)}`.replace(/\.?0+$/, "");
  };

  /** @param {Date} date */
  const formatDate = (date) => {
    if (date.getFullYear() < 1) throw new RangeError("cannot format a date before the year 1");
    return `${date.getMonth() + 1}/${date.getDate()}/${date.getFullYear()}`;
  };

  /** @param {Date} date */
  const formatTime = (date) =>
    `${date.getHours() % 12 || 12}${date.toTimeString().slice(2, 8)} ${date.getHours() < 12 ? "AM" : "PM"}`;

  /** @param {string} name @param {((date: Date) => string)[]} parts */
  const defineForDates = (name, ...parts) =>
    define(Date.prototype, name, (date) => (isNaN(date) ? "Invalid Date" : parts.map((part) => part(date)).join(", ")));

  // Both are in the order of the Unicode root collation.
  const characters = "\t\n\v\f\r _-,;:!?.'\"()[]{}@*/\\&#%`^+<=>|~$0123456789abcdefghijklmnopqrstuvwxyz";
  const accents = "\u0301\u0300\u0306\u0302\u030c\u030a\u0308\u030b\u0303\u0307\u0327\u0328\u0304";

  /** Returns a key that sorts by letters, then by accents, then by case. @param {string} text */
  const sortKey = (text) => {
    const levels = ["", "", ""];
    for (const character of text.normalize("NFD")) {
      const lower = character.toLowerCase();
      const rank = characters.indexOf(lower) + 1;
      const accent = accents.indexOf(character) + 1;
      if (!rank && !accent) throw new RangeError(`localeCompare does not support "${character}"; compare with <`);
      levels[0] += rank ? String.fromCharCode(rank) : "";
      levels[1] += String.fromCharCode(accent + 1);
      levels[2] += character === lower ? "0" : "1";
    }
    return levels.join("\0");
  };

  define(Number.prototype, "toLocaleString", formatNumber);
  define(BigInt.prototype, "toLocaleString", formatNumber);
  defineForDates("toLocaleString", formatDate, formatTime);
  defineForDates("toLocaleDateString", formatDate);
  defineForDates("toLocaleTimeString", formatTime);
  define(String.prototype, "toLocaleLowerCase", (text) => `${text}`.toLowerCase());
  define(String.prototype, "toLocaleUpperCase", (text) => `${text}`.toUpperCase());
  define(String.prototype, "localeCompare", (one, other) => {
    if (one === other) return 0;
    const [a, b] = [sortKey(`${one}`), sortKey(`${other}`)];
    return Number(a > b) - Number(a < b);
  });
  for (const method of [Date.prototype.toString, Date.prototype.toTimeString]) {
    Object.defineProperty(Date.prototype, method.name, {
      value() {
        return method.call(this).replace("GMT+0000", "$& (Coordinated Universal Time)");
      },
    });
  }
  for (const prototype of [Array.prototype, Object.getPrototypeOf(Uint8Array.prototype)]) {
    const join = prototype.toLocaleString;
    define(prototype, "toLocaleString", (array) => join.call(array));
  }
}
