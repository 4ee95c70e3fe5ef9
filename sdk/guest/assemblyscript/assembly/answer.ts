import { Slice } from "./message";
import { Output } from "./output";

const HEAD: u32 = 24;
const PARTS: u32 = 4;
const MORE: u8 = 2;
const PUBLICATION: u8 = 254;
const FAILED: u8 = 255;

/**
 * The result for a message. Call keep, drop, reject or fail once, or replace once for each replacement message.
 * After replace, select the parts to change in any order, and follow each with calls of bytes or text that supply its
 * content. The other parts stay unchanged.
 */
export class Answer {
  private item: u32 = 0;
  private part: u32 = 0;
  private replaced: bool = false;
  private answered: bool = false;
  private message: u32 = 0; // the index of the current one
  // Kept apart, so that publish can be called while a result is being written.
  private publications: Output | null = null;

  constructor(private out: Output) {}

  /** Moves to the next message. A message without a result is kept. Returns false after a failure. */
  next(): bool {
    if (!this.answered) this.keep();
    this.answered = false;
    this.replaced = false;
    this.message++;
    return load<u8>(this.out.address(this.item)) != FAILED;
  }

  /** Ends a batch. The publications go before the results, since no item may follow a failure. */
  finish(): void {
    this.message = 0;
    const publications = this.publications;
    if (!publications) return;
    this.out.prepend(publications);
    publications.begin();
  }

  /**
   * Has the broker publish a message after the call, in the current message's account. It needs the grant "publish".
   * This is no result: it is sent whatever becomes of the current message, unless that fails. header is a raw header
   * block. qos, which is 0 or 1, and retain are for MQTT subscribers.
   */
  publish(subject: string, payload: ArrayBuffer, header: string = "", qos: u8 = 0, retain: bool = false): void {
    if (!this.publications) {
      this.publications = new Output();
      this.publications!.begin();
    }
    const out = this.publications!;
    const item = out.item(HEAD);
    store<u8>(out.address(item), PUBLICATION);
    store<u8>(out.address(item), qos, 1);
    store<u8>(out.address(item), retain ? 1 : 0, 2);
    out.add(item + 4, this.message);
    appendPart(out, item, 0, String.UTF8.encode(subject));
    appendPart(out, item, 2, String.UTF8.encode(header));
    appendPart(out, item, 3, payload);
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
    let later: u32 = 0; // the frame has the parts in the order subject, reply, header, payload
    for (let part = this.part + 1; part < PARTS; part++) later += load<u32>(this.out.address(this.item + 8 + 4 * part));
    this.out.insert(piece.at, piece.size, later);
    this.out.add(this.item + 8 + 4 * this.part, piece.size);
    return this;
  }

  /** Appends text to the part that was selected last. */
  text(piece: string): Answer {
    const encoded = String.UTF8.encode(piece);
    return this.bytes(new Slice(changetype<usize>(encoded), encoded.byteLength));
  }
}

/** Appends a part to the last item of a frame. */
function appendPart(out: Output, item: u32, part: u32, content: ArrayBuffer): void {
  out.bytes(changetype<usize>(content), content.byteLength);
  out.add(item + 8 + 4 * part, content.byteLength);
}
