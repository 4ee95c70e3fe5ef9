// Does what the letters of the payload say; see publish_test.go.

import { Answer, Message, Transform, serve } from "./kit/assembly";
export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "./kit/assembly";

class Publish extends Transform {
  manifest(): string {
    return `{"transform": {"name": "publish", "hooks": ["publish"], "reads": ["subject", "payload"],
      "writes": ["payload"], "expansion": 4}}`;
  }

  message(m: Message, answer: Answer): void {
    const letters = m.payload.toString();
    const subject = String.UTF8.encode(m.subject.toString());
    for (let i = 0; i < letters.length; i++) {
      const letter = letters.charAt(i);
      if (letter == "p") answer.publish("audit.plain", subject);
      else if (letter == "q") answer.publish("audit.full", new ArrayBuffer(0), "NATS/1.0\r\nA: b\r\n\r\n", 1, true);
      else if (letter == "d") answer.drop();
      else if (letter == "f") answer.fail("as asked");
      else if (letter == "k") answer.keep();
      else {
        answer.replace().payload().text("x");
        answer.publish("audit.plain", subject);
        answer.text("y");
      }
    }
  }
}

serve(new Publish());
