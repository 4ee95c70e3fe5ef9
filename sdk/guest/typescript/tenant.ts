import type { Context, Message, Result } from "trellis";

interface Config {
  tenant: string;
}

/** Runs once, when the transform is opened. An exception refuses the settings. */
export function init(config: Partial<Config>): void {
  if (typeof config.tenant !== "string" || !/^[^\s.*>]+$/.test(config.tenant)) {
    throw new Error("tenant must be one token of a subject");
  }
}

/** Prefixes the subject with the name of the tenant. */
export default function (msg: Message, ctx: Context<Config>): Result {
  if (msg.data.length === 0) return ctx.reject("no payload");
  if (msg.headers.has("Dry-Run")) return null;
  return { subject: `${ctx.config.tenant.toUpperCase()}.${msg.subject}` };
}
