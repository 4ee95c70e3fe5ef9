//go:build integration

package registry

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestScriptIsBundledByTheCommand(t *testing.T) {
	t.Parallel()
	w, b := startSigning(t)
	w.write("src/mask.ts", `export const mask: string = "***";`)
	w.write("src/redact.ts", `import { mask } from "./mask";
		export default function (msg: any) { return { json: { ...msg.json(), card: mask } }; }`)
	w.write("src/broken.ts", "export default function (msg) {\n  return +;\n}")
	w.run(deployOrders + "redact src/broken.ts").fails("broken.ts:2:")
	w.run(deployOrders + "redact src/redact.ts").fails("not signed")

	p := w.push("src/redact.ts oci://$REGISTRY/redact:1")
	if err := os.RemoveAll(w.path("src")); err != nil {
		t.Fatal(err)
	}
	w.run("cosign sign --key cosign.key" + offline + p.Pinned).succeeds()
	w.expectSigned(b, deployOrders, "redact", "oci://$REGISTRY/redact:1")
}

func TestScriptAndSchemaNeedNoFilesAfterARestart(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	b := w.startBroker("")
	w.write("src/redact.js", `export default function (msg) { return { json: { ...msg.json(), card: "***" } }; }`)
	w.write("src/order.json", "\ufeff{\"$ref\": \"card.json\"}\r\n")
	w.write("src/card.json", `{"required": ["item"]}`)
	w.run(deployOrders + "--order 2 redact src/redact.js").succeeds()
	const config = `--config '{"file": "src/order.json"}' `
	const copies = "--rejects-to rejected.orders --rejects-payload original "
	w.run(deployOrders + "--order 1 " + copies + "--driver schema " + config + "check").
		succeeds("driver schema")
	w.write("src/card.json", `{"required": ["card"]}`)
	w.run("trellis plugin deploy " + config + "check").succeeds("version 2")

	if err := os.RemoveAll(w.path("src")); err != nil {
		t.Fatal(err)
	}
	w.run("trellis plugin deploy " + config + "check").fails("order.json")
	b.conn.Close()
	b.Stop()
	b = w.startBroker("")
	rejected := natsgo.Subscribe(t, b.conn, "rejected.>")
	natsgo.Publish(t, b.conn, "orders.new", `{"item":"tea"}`)
	b.expect(order, maskedOrder)
	natsgo.Expect(t, rejected, "rejected.orders", `{"item":"tea"}`)
}
