// Behaves like the package probe.

function call(subject, argument, ctx) {
  switch (subject) {
    case "call.lookup":
      return ctx.kv("customers").get(argument)?.text() ?? "missing";
    case "call.increment":
      return String(ctx.increment(argument));
    case "call.ask":
      return ctx.ask(argument, "question").text();
    default:
      return [ctx.publisher.user, ctx.publisher.account, ctx.publisher.address, ...ctx.publisher.tags].join(" ");
  }
}

export default function (msg, ctx) {
  if (msg.subject === "call.fail") throw new Error(msg.text());
  try {
    return { text: call(msg.subject, msg.text(), ctx) };
  } catch (error) {
    return ctx.reject(error.message);
  }
}
