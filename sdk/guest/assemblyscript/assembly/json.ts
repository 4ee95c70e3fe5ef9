import { Slice } from "./message";

/**
 * A zero-copy JSON scanner. It assumes valid JSON, which settings are. For other input the results
 * are unspecified, but it never reads out of bounds.
 */
export class Json {
  private at: usize;
  private end: usize;

  constructor(text: Slice) {
    this.at = text.at;
    this.end = text.at + text.size;
  }

  /** Skips white space and returns the next byte, or 0 at the end. */
  private peek(): u8 {
    while (this.at < this.end && load<u8>(this.at) <= 0x20) this.at++;
    return this.at < this.end ? load<u8>(this.at) : 0;
  }

  /** Consumes the next value and returns its raw text. */
  value(): Slice {
    this.peek();
    const from = this.at;
    let depth = 0;
    while (this.at < this.end) {
      const c = load<u8>(this.at);
      if (depth == 0 && this.at > from && (c == 0x2c || c == 0x3a || c == 0x5d || c == 0x7d || c <= 0x20)) break;
      this.at++;
      if (c == 0x22) this.string();
      else if (c == 0x5b || c == 0x7b) depth++;
      else if (c == 0x5d || c == 0x7d) depth--;
      if (depth <= 0 && (c == 0x22 || c == 0x5d || c == 0x7d)) break;
    }
    return new Slice(from, <u32>(this.at - from));
  }

  /** Consumes the rest of a string, including the closing quote. */
  private string(): void {
    while (this.at < this.end) {
      const c = load<u8>(this.at++);
      if (c == 0x22) return;
      if (c == 0x5c && this.at < this.end) this.at++;
    }
  }

  /**
   * Enters an object or array, or advances within it: to the next key of an object, or the next element
   * of an array. At the end it consumes the closing bracket and returns false.
   */
  next(): bool {
    let c = this.peek();
    if (c == 0x5b || c == 0x7b || c == 0x2c) {
      this.at++;
      c = this.peek();
      if (c != 0 && c != 0x5d && c != 0x7d) return true;
    }
    if (c != 0) this.at++;
    return false;
  }

  /** Consumes a key and its colon, and returns the key without its quotes. */
  key(): string {
    const key = this.value();
    if (this.peek() == 0x3a) this.at++;
    return Json.text(key);
  }

  /** Returns a value as text, a string without its quotes and with its escapes decoded. */
  static text(value: Slice): string {
    const quoted = value.size >= 2 && load<u8>(value.at) == 0x22;
    return quoted ? Json.decode(new Slice(value.at + 1, value.size - 2).toString()) : value.toString();
  }

  private static decode(text: string): string {
    if (!text.includes("\\")) return text;
    const units: i32[] = [];
    for (let i = 0; i < text.length; i++) {
      let unit = text.charCodeAt(i);
      if (unit == 0x5c && i + 1 < text.length) {
        i++;
        const short = "bfnrt".indexOf(text.charAt(i));
        unit = short < 0 ? text.charCodeAt(i) : "\b\f\n\r\t".charCodeAt(short);
        if (unit == 0x75) {
          unit = i32.parse(text.substring(i + 1, i + 5), 16);
          i += 4;
        }
      }
      units.push(unit);
    }
    return String.fromCharCodes(units);
  }

  /** Returns the raw text of an object's member, or an empty slice if it is absent. */
  static find(object: Slice, name: string): Slice {
    const json = new Json(object);
    while (json.next()) {
      const key = json.key();
      const value = json.value();
      if (key == name) return value;
    }
    return new Slice();
  }

  /** Returns an object's member as text, or an empty string if it is absent. */
  static member(object: Slice, name: string): string {
    return Json.text(Json.find(object, name));
  }
}
