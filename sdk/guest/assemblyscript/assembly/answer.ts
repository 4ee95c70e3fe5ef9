import { Slice } from "./message";
import { Output } from "./output";

const HEAD: u32 = 24;
const MORE: u8 = 2;
const FAILED: u8 = 255;

/**
 * The result for a message. Call keep, drop, reject or fail once, or replace once for each replacement message.
 * After replace, select the parts to change in the order subject, reply, header, payload, and follow each
 * with calls of bytes or text that supply its content. The other parts stay unchanged.
 */
export class Answer {
  private item: u32 = 0;
  private part: u32 = 0;
  private replaced: bool = false;
  private answered: bool = false;

  constructor(private out: Output) {}

  /** Moves to the next message. A message without a result is kept. Returns false after a failure. */
  next(): bool {
    if (!this.answered) this.keep();
    this.answered = false;
    this.replaced = false;
    return load<u8>(this.out.address(this.item)) != FAILED;
  }

  private begin(verdict: u8): void {
    this.item = this.out.item(HEAD);
    this.part = 0;
    this.answered = true;
    store<u8>(this.out.address(this.item), verdict);
  }

  /** Passes the message on unchanged. */
  keep(): void {
    this.begin(1);
  }

  /** Discards the message silently. */
  drop(): void {
    this.begin(3);
  }

  /** Discards the message, and its publisher receives the reason. */
  reject(reason: string): void {
    this.begin(4);
    this.text(reason);
  }

  /** Gives no result for the message, so that on_error applies to it. The broker logs the reason. */
  fail(reason: string): void {
    this.begin(FAILED);
    this.text(reason);
  }

  /** Adds a replacement for the message. */
  replace(): Answer {
    if (this.replaced) store<u8>(this.out.address(this.item), MORE, 2);
    this.begin(2);
    this.replaced = true;
    return this;
  }

  private changed(part: u32): Answer {
    const parts = this.out.address(this.item) + 1;
    store<u8>(parts, load<u8>(parts) | <u8>(<u32>1 << part));
    this.part = part;
    return this;
  }

  subject(): Answer {
    return this.changed(0);
  }

  reply(): Answer {
    return this.changed(1);
  }

  header(): Answer {
    return this.changed(2);
  }

  payload(): Answer {
    return this.changed(3);
  }

  /** Appends bytes to the part that was selected last. */
  bytes(piece: Slice): Answer {
    this.out.bytes(piece.at, piece.size);
    this.out.add(this.item + 8 + 4 * this.part, piece.size);
    return this;
  }

  /** Appends text to the part that was selected last. */
  text(piece: string): Answer {
    const encoded = String.UTF8.encode(piece);
    return this.bytes(new Slice(changetype<usize>(encoded), encoded.byteLength));
  }
}
