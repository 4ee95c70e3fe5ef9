// Host services (docs/plugins/services.md). They work only in Transform.message, and act in the message's account.

import { FIELD_HEAD, findField, numberField } from "./fields";
import { Slice } from "./message";
import { Output, grow } from "./output";
import { host, host_fetch } from "./trellis";

const HEADER: u32 = 16;
const KIND_FIELDS: u32 = 4;
const CALL_ASK: u32 = 66;
const CALL_LOOKUP: u32 = 70;
const CALL_INCREMENT: u32 = 71;
const CALL_TOPIC_LEVEL: u32 = 75;
const CALL_KEY_TOKEN: u32 = 76;

/** The result of a host service. Its data is valid until the next call of one. */
export class Result {
  /** Why the call has failed, or null. Pass it to Answer.fail to let on_error decide. */
  error: string | null = null;
  /** The value of lookup, or the reply of ask. */
  data: Slice = new Slice();
  /** Whether lookup has found the key. */
  found: bool = false;
  /** The counter's value after increment. */
  count: i64 = 0;
}

/** Looks up a key in a key-value bucket. It needs the grant "kv". */
export function lookup(bucket: string, key: string): Result {
  const request = begin();
  textArgument(request, 8, key);
  textArgument(request, 9, bucket);
  return send(request, CALL_LOOKUP);
}

/**
 * Atomically adds delta to a counter. A new counter is removed after ttl milliseconds, or never if that is 0. It needs
 * the grant "counters".
 */
export function increment(key: string, delta: i64 = 1, ttl: i64 = 0): Result {
  const request = begin();
  textArgument(request, 8, key);
  numberArgument(request, 10, delta);
  numberArgument(request, 11, ttl * 1_000_000);
  return send(request, CALL_INCREMENT);
}

/** Sends a request and waits for the reply. It needs the grant "ask". */
export function ask(subject: string, body: ArrayBuffer): Result {
  const request = begin();
  textArgument(request, 4, subject);
  bytesArgument(request, 6, body);
  return send(request, CALL_ASK);
}

/** Turns any name into the subject token that MQTT clients see as one level of a topic, as {{client_id()}} does. */
export function topicLevel(name: string): Result {
  const request = begin();
  textArgument(request, 7, name);
  return send(request, CALL_TOPIC_LEVEL);
}

/** Turns any name into one token of a key that the stock clients accept: "AA:BB" becomes "AA=3ABB". */
export function keyToken(name: string): Result {
  const request = begin();
  textArgument(request, 7, name);
  return send(request, CALL_KEY_TOKEN);
}

let requests: Output | null = null;
let response: usize = 0;
let room: u32 = 0;

function begin(): Output {
  if (!requests) requests = new Output();
  requests!.begin();
  return requests!;
}

function argument(request: Output, number: u32, size: u32): void {
  const at = request.item(FIELD_HEAD);
  request.add(at, number);
  request.add(at + 4, size);
}

function bytesArgument(request: Output, number: u32, value: ArrayBuffer): void {
  argument(request, number, value.byteLength);
  request.bytes(changetype<usize>(value), value.byteLength);
}

function textArgument(request: Output, number: u32, text: string): void {
  bytesArgument(request, number, String.UTF8.encode(text));
}

function numberArgument(request: Output, number: u32, value: i64): void {
  argument(request, number, 8);
  const at = request.reserve(8);
  store<i64>(request.address(at), value);
}

function send(request: Output, call: u32): Result {
  const frame = request.end(KIND_FIELDS, call);
  const size = host(frame, load<u32>(frame));
  if (size > room) {
    response = grow(response, size);
    room = size;
  }
  host_fetch(response);
  const fields = new Slice(response + HEADER, size - HEADER);
  const failure = findField(fields, 1);
  const result = new Result();
  if (failure.at != 0) result.error = findField(failure, 1).toString();
  result.data = findField(fields, 2);
  result.found = numberField(fields, 10) != 0;
  result.count = numberField(fields, 11);
  return result;
}
