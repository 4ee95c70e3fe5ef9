// Writes the parts of replacements in the orders that the payload gives; see order_test.go.

import { Answer, Message, Slice, Transform, serve } from "./kit/assembly";
export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "./kit/assembly";

class Order extends Transform {
  manifest(): string {
    return `{"transform": {"name": "order", "hooks": ["publish"], "reads": ["subject", "payload"],
      "writes": ["subject", "reply", "header", "payload"], "expansion": 1024}}`;
  }

  message(m: Message, answer: Answer): void {
    const orders = m.payload.toString().split(" ");
    for (let i = 0; i < orders.length; i++) {
      answer.replace();
      for (let position = 0; position < orders[i].length; position++) {
        const digit = orders[i].charAt(position);
        if (digit == "0") answer.subject();
        else if (digit == "1") answer.reply();
        else if (digit == "2") answer.header();
        else answer.payload();
        answer.bytes(new Slice(m.subject.at, 3 + 7 * position)).text(digit);
      }
    }
  }
}

serve(new Order());
