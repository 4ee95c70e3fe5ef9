package differential

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// nats-server drops such a message. Trellis delivers it, because the publisher has not chosen the destination.
func TestTraceparentNeedsNoPermissionForTheAccountsDestination(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		s := server.Start(t, server.Options{Program: program, Config: `accounts { A { trace_dest: traces, users: [
			{user: admin, password: p}, {user: limited, password: p, permissions: {publish: orders}} ] } }`})
		admin := natsgo.Connect(t, s.URL("admin:p"))
		orders, traces := natsgo.Subscribe(t, admin, "orders"), natsgo.Subscribe(t, admin, "traces")
		c := wire.Ready(t, s.Addr(), `"user":"limited","pass":"p","headers":true`)
		const refusal = `Permissions Violation for Publish to "traces"`
		c.Send(wire.HPub("orders", "NATS/1.0\r\nNats-Trace-Dest: traces\r\n\r\n", "asks for the destination"))
		c.ExpectErr(refusal)
		c.Send(wire.HPub("orders", "NATS/1.0\r\ntraceparent: 00-a-b-01\r\n\r\n", "sampled"))
		c.Send(wire.Pub("orders", "plain"))
		if program == referenceBinary {
			c.ExpectErr(refusal)
		} else {
			natsgo.Expect(t, orders, "orders", "sampled")
			if _, err := traces.NextMsg(server.Patience); err != nil {
				t.Errorf("the trace event: %v", err)
			}
		}
		natsgo.Expect(t, orders, "orders", "plain")
		c.Sync()
	})
}
