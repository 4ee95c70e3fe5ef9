"""Prints its port, and then a line for each request. Its argument is the file that has the current secret."""

import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        try:
            order = Webhook(Path(sys.argv[1]).read_text()).verify(body, dict(self.headers))
            line = f"verified {order['step']}"
        except WebhookVerificationError:
            line = "rejected"
        print(line, flush=True)
        self.send_response(204)
        self.end_headers()


server = HTTPServer(("127.0.0.1", 0), Receiver)
print(server.server_port, flush=True)
server.serve_forever()
