import { Answer } from "./answer";
import { FIELD_HEAD, findField } from "./fields";
import { Message, Slice } from "./message";
import { Output, grow } from "./output";

/** A transform of messages. */
export abstract class Transform {
  /** Returns the guest's manifest as JSON (docs/plugins/manifest.md). */
  abstract manifest(): string;

  /** Receives the settings, a JSON object. Returns an error text to refuse them, or null. */
  open(_settings: Slice): string | null {
    return null;
  }

  /** Records the result for a message. A message without a result is kept. */
  abstract message(m: Message, answer: Answer): void;
}

export let served: Transform | null = null;

/** Registers the guest's transform. Call it once, when the module starts. */
export function serve(transform: Transform): void {
  served = transform;
}

let question: usize = 0;
let room: u32 = 0;
const output = new Output();
const answer = new Answer(output);
const shown = new Message();
/** The first item of the current batch. */
export const context = new Message();

const HEADER: u32 = 16;
const KIND_ANSWERS: u32 = 2;
const KIND_FIELDS: u32 = 4;
const CALL_DESCRIBE: u32 = 1;
const CALL_OPEN: u32 = 2;
const FIELD_FAILURE: u32 = 1;
const FIELD_MANIFEST: u32 = 2;
const FIELD_SETTINGS: u32 = 3;

export function trellis_abi_1(): void {}

export function trellis_buffer(size: u32): usize {
  if (size > room) {
    question = grow(question, size);
    room = size;
  }
  return question;
}

export function trellis_transform(_size: u32): usize {
  output.begin();
  let next = context.read(question + HEADER);
  for (let left = load<u32>(question, 8) - 1; left > 0; left--) {
    next = shown.read(next);
    served!.message(shown, answer);
    if (!answer.next()) break;
  }
  answer.finish();
  return output.end(KIND_ANSWERS, 0);
}

export function trellis_call(size: u32): usize {
  const call = <u32>load<u16>(question, 6);
  output.begin();
  if (call == CALL_DESCRIBE) {
    field(FIELD_MANIFEST, String.UTF8.encode(served!.manifest()), 0);
  } else if (call == CALL_OPEN) {
    const refusal = served!.open(findField(new Slice(question + HEADER, size - HEADER), FIELD_SETTINGS));
    if (refusal) field(FIELD_FAILURE, String.UTF8.encode(refusal), 1);
  }
  return output.end(KIND_FIELDS, call);
}

/** Writes a field. If inner is not 0, the value is wrapped in a nested field of that number. */
function field(number: u32, value: ArrayBuffer, inner: u32): void {
  const size = <u32>value.byteLength;
  const at = output.item(FIELD_HEAD);
  output.add(at, number);
  output.add(at + 4, inner ? FIELD_HEAD + size : size);
  if (inner) {
    const head = output.reserve(FIELD_HEAD);
    store<u32>(output.address(head), inner);
    store<u32>(output.address(head), size, 4);
  }
  output.bytes(changetype<usize>(value), size);
}
