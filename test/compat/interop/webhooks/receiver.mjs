// Prints its port, and then a line for each request. Its argument is the file that has the current secret.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { Webhook, WebhookVerificationError } from "standardwebhooks";

const server = createServer(async (request, response) => {
  const body = await buffer(request);
  try {
    const order = new Webhook(readFileSync(process.argv[2], "utf8")).verify(body, request.headers);
    console.log(`verified ${order.step}`);
  } catch (error) {
    if (!(error instanceof WebhookVerificationError)) throw error;
    console.log("rejected");
  }
  response.writeHead(204).end();
});
server.listen(0, "127.0.0.1", () => console.log(String(server.address().port)));
