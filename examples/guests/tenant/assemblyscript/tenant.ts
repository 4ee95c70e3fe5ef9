// Puts the name of a tenant, in upper case, before the subjects of messages.

import { Answer, Json, Message, Slice, Transform, serve } from "trellis-guest/assembly";
export { trellis_abi_1, trellis_buffer, trellis_call, trellis_transform } from "trellis-guest/assembly";

class Tenant extends Transform {
  private prefix: string = "";

  manifest(): string {
    // Parts that are not in "reads" are empty. To read "payload" or "header", add it and remove "dependence".
    return `{"transform": {
      "name": "tenant",
      "summary": "subjects that begin with the name of a tenant",
      "hooks": ["publish"],
      "reads": ["subject"],
      "writes": ["subject"],
      "dependence": "subject",
      "options": [{"name": "tenant", "type": "string", "required": true, "doc": "Name of the tenant, one token of a subject."}]
    }}`;
  }

  open(settings: Slice): string | null {
    const name = Json.member(settings, "tenant");
    if (name == "") return "a tenant has a name";
    for (let i = 0; i < name.length; i++) {
      if (".*> \t\r\n".includes(name.charAt(i))) return "the name of a tenant is one token of a subject";
    }
    this.prefix = name.toUpperCase() + ".";
    return null;
  }

  message(m: Message, answer: Answer): void {
    answer.replace().subject().text(this.prefix).bytes(m.subject);
  }
}

serve(new Tenant());
