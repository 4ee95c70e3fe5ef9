// Calls the served transform in a unit test, without a broker.

import { Answer } from "./answer";
import { served } from "./guest";
import { Message, Slice } from "./message";
import { Output } from "./output";

export enum Verdict {
  Kept = 1,
  Replaced = 2,
  Dropped = 3,
  Rejected = 4,
  Failed = 255,
}

/** What becomes of a message, or one of its replacements. Parts that the transform has not set are empty. */
export class Outcome {
  verdict: Verdict = Verdict.Kept;
  /** Why the message was rejected, or has failed. */
  reason: string = "";
  subject: string = "";
  reply: string = "";
  header: string = "";
  payload: string = "";
}

/** A message that the transform has published. */
export class Publication {
  subject: string = "";
  header: string = "";
  payload: string = "";
  qos: u8 = 0;
  retain: bool = false;
}

/** What the transform has published in the last call of transform. It is empty after a failure. */
export const publications: Publication[] = [];

const PUBLICATION: u8 = 254;
const FRAME_HEADER: u32 = 16;
const ITEM_HEAD: u32 = 8; // before the lengths of the parts

/** Copies a text to memory that is never freed. */
function fill(slice: Slice, text: string): Slice {
  slice.size = String.UTF8.byteLength(text);
  slice.at = heap.alloc(slice.size);
  String.UTF8.encodeUnsafe(changetype<usize>(text), text.length, slice.at);
  return slice;
}

/** Opens the transform with settings in JSON. It returns null, or why they are refused. */
export function open(settings: string): string | null {
  return served!.open(fill(new Slice(), settings));
}

/** Passes a message to the transform. A split has several outcomes. */
export function transform(subject: string, payload: string = "", header: string = "", reply: string = ""): Outcome[] {
  const m = new Message();
  fill(m.subject, subject);
  fill(m.payload, payload);
  fill(m.header, header);
  fill(m.reply, reply);
  const output = new Output();
  const answer = new Answer(output);
  output.begin();
  served!.message(m, answer);
  if (answer.next()) answer.finish();
  publications.length = 0;
  const frame = output.end(0, 0);
  const outcomes: Outcome[] = [];
  for (let item = frame + FRAME_HEADER; item < frame + load<u32>(frame); ) {
    const head = item;
    item = m.read(item + ITEM_HEAD);
    if (load<u8>(head) == PUBLICATION) {
      publications.push(publication(head, m));
      continue;
    }
    const outcome = new Outcome();
    outcome.verdict = load<u8>(head);
    if (outcome.verdict == Verdict.Replaced) outcome.subject = m.subject.toString();
    else outcome.reason = m.subject.toString();
    outcome.reply = m.reply.toString();
    outcome.header = m.header.toString();
    outcome.payload = m.payload.toString();
    outcomes.push(outcome);
  }
  return outcomes;
}

function publication(head: usize, parts: Message): Publication {
  const p = new Publication();
  p.subject = parts.subject.toString();
  p.header = parts.header.toString();
  p.payload = parts.payload.toString();
  p.qos = load<u8>(head, 1);
  p.retain = load<u8>(head, 2) != 0;
  return p;
}
