//go:build integration

package commands

import (
	"errors"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// An older server sends a user of the system account both, in either order.
func TestResponseForTheOperatorOutranksAnEarlierErrorForATenant(t *testing.T) {
	t.Parallel()
	url := server.Start(t, server.Options{Config: "deployments { rollback_window: 0s }"}).URL("")
	run(t, "plugin", "quarantine", "-s", url, "mask").expect(t, fails, "$G")

	nc := natsgo.Connect(t, url)
	_, err := nc.Subscribe("$SYS.REQ.SERVER.*.PLUGIN.QUARANTINE", func(m *nats.Msg) {
		// The server refuses the tenant's requests in order, so it has then refused that of the command.
		if _, err := nc.Request("$SYS.REQ.PLUGIN.LIST", nil, server.Patience); err == nil {
			const report = `{"server": "a", "found": true, "quarantined": [{"reason": "trap"}]}`
			_ = m.Respond([]byte(`{"data": {"servers": [` + report + `]}}`))
		}
	})
	if err := errors.Join(err, nc.FlushTimeout(server.Patience)); err != nil {
		t.Fatal(err)
	}
	run(t, "plugin", "quarantine", "-s", url, "mask").expect(t, succeeds, "trap")
}
