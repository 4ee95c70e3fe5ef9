// Behaves like probe.AuthDriver.
export default function ({ user, password }, ctx) {
  const hash = ctx.kv("AUTH/users").get(user);
  if (!hash) return;
  if (!ctx.verifyPassword(hash.text(), password)) return ctx.reject("wrong password");
  const account = ctx.ask("AUTH/account", ctx.sha256(user) + ctx.hmac("key", user)).text();
  if (user === "announcer") ctx.announce({ user: "ann" });
  if (user === "member") return { user, account, subscribe: { authorize: "room.>" } };
  return { user, account };
}

export function authorize({ action, user, subject }, ctx) {
  const answer = ctx.kv("AUTH/users").get(`${action}.${user}.${subject}`.replaceAll("*", "_").replace(">", "="));
  return answer && answer.text() === "allow";
}
