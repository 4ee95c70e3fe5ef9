// Behaves like test/system/plugins/probe, in AssemblyScript.

import { Answer, Message, Result, Transform, ask, increment, lookup, publisher, serve } from "./kit/assembly";
export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "./kit/assembly";

function describePublisher(): string {
  const p = publisher();
  return p ? [p.user, p.account, p.address].concat(p.tags).join(" ") : "unknown";
}

class Probe extends Transform {
  manifest(): string {
    return `{"transform": {"name": "probe", "hooks": ["publish"], "reads": ["subject", "payload", "publisher"],
      "summary": "calls host services", "writes": ["payload"]}}`;
  }

  message(m: Message, answer: Answer): void {
    const subject = m.subject.toString();
    const argument = m.payload.toString();
    let r = new Result();
    if (subject == "call.lookup") r = lookup("customers", argument);
    if (subject == "call.increment") r = increment(argument);
    if (subject == "call.ask") r = ask(argument, String.UTF8.encode("question"));
    const error = r.error;
    if (subject == "call.fail") answer.fail(argument);
    else if (error !== null) answer.reject(error);
    else if (subject == "call.publisher") answer.replace().payload().text(describePublisher());
    else if (subject == "call.increment") answer.replace().payload().text(r.count.toString());
    else if (subject == "call.lookup" && !r.found) answer.replace().payload().text("missing");
    else answer.replace().payload().bytes(r.data);
  }
}

serve(new Probe());
