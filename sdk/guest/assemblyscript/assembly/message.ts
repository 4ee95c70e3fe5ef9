/** A range of memory. A slice that is passed to a guest's method is valid until the method returns. */
export class Slice {
  constructor(
    public at: usize = 0,
    public size: u32 = 0,
  ) {}

  /** Returns a copy as a string. */
  toString(): string {
    return String.UTF8.decodeUnsafe(this.at, this.size);
  }
}

/** A message. Parts that are absent, or that the manifest does not list in "reads", are empty. */
export class Message {
  readonly subject: Slice = new Slice();
  readonly reply: Slice = new Slice();
  readonly header: Slice = new Slice();
  readonly payload: Slice = new Slice();

  /** Decodes the message at an address, and returns the address of the next one. */
  read(at: usize): usize {
    let part = at + 16;
    part = take(this.subject, part, load<u32>(at));
    part = take(this.reply, part, load<u32>(at, 4));
    part = take(this.header, part, load<u32>(at, 8));
    return take(this.payload, part, load<u32>(at, 12));
  }
}

function take(slice: Slice, at: usize, size: u32): usize {
  slice.at = at;
  slice.size = size;
  return at + size;
}
