import { Slice } from "./message";

export const FIELD_HEAD: u32 = 8;

/** Returns all values of a field in a list of fields, in order. */
export function allFields(fields: Slice, number: u32): Slice[] {
  const values: Slice[] = [];
  for (let at = fields.at; at < fields.at + fields.size; at += FIELD_HEAD + load<u32>(at, 4)) {
    if (load<u32>(at) == number) values.push(new Slice(at + FIELD_HEAD, load<u32>(at, 4)));
  }
  return values;
}

/** Returns the value of a field. It is empty, with the address 0, if the field is absent. */
export function findField(fields: Slice, number: u32): Slice {
  for (let at = fields.at; at < fields.at + fields.size; at += FIELD_HEAD + load<u32>(at, 4)) {
    if (load<u32>(at) == number) return new Slice(at + FIELD_HEAD, load<u32>(at, 4));
  }
  return new Slice();
}

/** Returns an integer field, or 0 if it is absent. */
export function numberField(fields: Slice, number: u32): i64 {
  const value = findField(fields, number);
  return value.size == 8 ? load<i64>(value.at) : 0;
}
