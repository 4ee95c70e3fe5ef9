// Carries out the order in a message, as probe/send.go does.
export default function (msg, ctx) {
  const order = msg.json();
  for (const { subject, payload, ...options } of order.publish ?? []) ctx.publish(subject, payload, options);
  if (order.verdict === "fail") throw new Error("failed as ordered");
  if (order.verdict === "reject") return ctx.reject("as ordered");
  return order.verdict === "drop" ? null : undefined;
}
