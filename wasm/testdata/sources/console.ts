// Logs or fails as the subject says. assemblyscript_test.go depends on the line numbers.
import { Answer, Message, Transform, serve } from "../../../sdk/guest/assemblyscript/assembly";
import { random_get } from "./wasi_snapshot_preview1";
export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "../../../sdk/guest/assemblyscript/assembly";

class Console extends Transform {
  manifest(): string {
    return `{"transform": {"name": "console", "hooks": ["publish"], "reads": ["subject", "payload"]}}`;
  }

  message(m: Message, _answer: Answer): void {
    const action = m.subject.toString();
    const text = m.payload.toString();
    if (action == "throw") throw new Error(text);
    if (action == "assert") assert(text == "");
    if (action == "index") console.log([text][1]);
    if (action == "wild") console.log(changetype<string>(0xfffffff0));
    if (action == "log") console.log(text);
    if (action == "warn") console.warn(text);
    if (action == "error") console.error(text);
    if (action == "check") console.assert(text == "", text);
    if (action == "trace") trace(text, 2, 1.5, -3);
    if (action == "random") trace("drew", 1, Math.random());
    if (action == "wasi") trace("drew", 1, wasiRandom());
  }
}

function wasiRandom(): f64 {
  const into = memory.data(8);
  random_get(into, 8);
  return f64(load<u64>(into));
}

serve(new Console());
