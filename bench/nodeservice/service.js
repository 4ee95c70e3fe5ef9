// The service that a team runs beside nats-server in place of a transform: subscribe, parse, change, publish.
// Usage: node service.js mask|sum ADDRESS USER PASSWORD FROM TO
import { connect } from "@nats-io/transport-node";

/** @typedef {{total?: number, items: {qty: number, price: number}[]}} Order */

/** The jobs of ../transform_orders.go. A result of null drops the order.
 * @type {Record<string, (order: Order) => object | null>} */
const jobs = {
  mask: (order) => ((order.total ?? 0) < 0 ? null : { ...order, card: "***" }),
  sum(order) {
    let total = 0;
    for (const item of order.items) total += item.qty * item.price;
    return { ...order, total };
  },
};

const [name, servers, user, pass, from, to] = process.argv.slice(2);
const job = jobs[name];
if (!job) throw new Error(`the job is mask or sum, not ${name}`);
const connection = await connect({ servers, user, pass, reconnect: false });
connection.subscribe(from, {
  callback(error, message) {
    if (error) throw error;
    const result = job(message.json());
    if (result) connection.publish(to, JSON.stringify(result));
  },
});
connection.publish(to, "ready");
