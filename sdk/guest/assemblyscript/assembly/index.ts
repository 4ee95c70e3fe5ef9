// Drivers of the Trellis broker as WebAssembly modules, in AssemblyScript.
//
//   import { Answer, Message, Slice, Transform, serve } from "trellis-guest/assembly";
//   export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "trellis-guest/assembly";
//
//   class Tagged extends Transform {
//     manifest(): string {
//       return `{"transform": {"name": "tagged", "hooks": ["publish"], "reads": ["subject"], "writes": ["subject"]}}`;
//     }
//
//     message(m: Message, answer: Answer): void {
//       answer.replace().subject().text("tagged.").bytes(m.subject);
//     }
//   }
//
//   serve(new Tagged());
//
// It is built with: asc tagged.ts -O -o tagged.wasm
//
// console.log, console.warn and the like write to the broker's log. A failed assertion, a throw or an index out of
// range fails the call, and the broker logs the message, file and line.
//
// sdk/guest/README.md specifies the binary interface between broker and guest.

export { Answer } from "./answer";
export { Json } from "./json";
export { Message, Slice } from "./message";
export { Transform, serve, trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "./guest";
export { Publisher, publisher } from "./publisher";
export { Result, ask, increment, keyToken, lookup, topicLevel } from "./services";
