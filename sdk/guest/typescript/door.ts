import type { Attempt, AuthContext, AuthResult } from "trellis";

interface Entry {
  user: string;
  blocked?: boolean;
}

/** Accepts the tokens whose digests are keys of a bucket. When a key changes, its connections are checked again. */
export default function (attempt: Attempt, ctx: AuthContext): AuthResult {
  const entry = ctx.kv("AUTH/keys").get(ctx.sha256(attempt.token))?.json<Entry>();
  if (!entry) return; // the next authenticator decides
  if (entry.blocked) return ctx.reject("blocked");
  const name = ctx.subjectToken(entry.user); // the client sets its inbox prefix to _INBOX.user-<name>
  return { user: entry.user, account: "APP", publish: [`users.${name}.>`], subscribe: [`_INBOX.user-${name}.>`] };
}
