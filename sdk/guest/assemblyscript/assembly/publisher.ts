import { allFields, findField, numberField } from "./fields";
import { context } from "./guest";

/** The client that published a message. */
export class Publisher {
  /** The user's name or public nkey; empty without authentication. */
  user: string = "";
  /** The account that the user is bound to. */
  account: string = "";
  tags: string[] = [];
  /** The client's IP address. */
  address: string = "";
  /** Identifies the connection on its server. */
  id: u64 = 0;
  /** The ID that an MQTT client has chosen for itself. */
  clientId: string = "";
}

/**
 * Returns the publisher of the current message. It is null if the manifest does not list "publisher" in "reads", or
 * the broker does not know it. Call it in Transform.message only.
 */
export function publisher(): Publisher | null {
  const fields = findField(context.payload, 1);
  if (fields.at == 0) return null;
  const p = new Publisher();
  p.user = findField(fields, 1).toString();
  p.account = findField(fields, 2).toString();
  const tags = allFields(fields, 3);
  for (let i = 0; i < tags.length; i++) p.tags.push(tags[i].toString());
  p.address = findField(fields, 4).toString();
  p.id = numberField(fields, 5);
  p.clientId = findField(fields, 6).toString();
  return p;
}
