const HEADER: u32 = 16;
const VERSION: u32 = 1;

/** Resizes the allocation at an address and keeps its content. With the address 0, it makes a new one. */
export function grow(at: usize, size: u32): usize {
  return at ? heap.realloc(at, size) : heap.alloc(size);
}

/** A frame that is being written. Its memory is reused for the next frame. */
export class Output {
  private start: usize = 0;
  private room: u32 = 0;
  private used: u32 = 0;
  private items: u32 = 0;

  /** Starts a new frame. */
  begin(): void {
    this.used = 0;
    this.items = 0;
    this.reserve(HEADER);
  }

  /** Completes the frame and returns its address. */
  end(kind: u32, call: u32): usize {
    store<u32>(this.start, this.used);
    store<u32>(this.start, VERSION | (kind << 8) | (call << 16), 4);
    store<u32>(this.start, this.items, 8);
    store<u32>(this.start, 0, 12);
    return this.start;
  }

  /** Reserves bytes at the end of the frame and returns their offset. */
  reserve(size: u32): u32 {
    const from = this.used;
    this.used += size;
    if (this.used > this.room) {
      this.room = 2 * this.used;
      this.start = grow(this.start, this.room);
    }
    return from;
  }

  /** Starts an item with a zeroed head of the given size, and returns its offset. */
  item(head: u32): u32 {
    const from = this.reserve(head);
    memory.fill(this.start + from, 0, head);
    this.items++;
    return from;
  }

  /** Appends bytes. */
  bytes(at: usize, size: u32): void {
    const from = this.reserve(size);
    memory.copy(this.start + from, at, size);
  }

  /** Inserts bytes before the frame's last bytes, of which there are so many. */
  insert(at: usize, size: u32, last: u32): void {
    const from = this.reserve(size) - last;
    if (last > 0) memory.copy(this.start + from + size, this.start + from, last);
    memory.copy(this.start + from, at, size);
  }

  /** Inserts the items of another frame before this one's. */
  prepend(other: Output): void {
    this.insert(other.start + HEADER, other.used - HEADER, this.used - HEADER);
    this.items += other.items;
  }

  /** Returns the address of an offset in the frame. It is valid until the next append. */
  address(offset: u32): usize {
    return this.start + offset;
  }

  /** Adds value to the u32 at an offset. */
  add(offset: u32, value: u32): void {
    const at = this.start + offset;
    store<u32>(at, load<u32>(at) + value);
  }
}
