package broker_test

import (
	"net"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/wire"
)

// Listeners of either kind of address know where clients come from.
func TestIPv6(t *testing.T) {
	t.Parallel()
	for host, dial := range map[string]string{"::1": "::1", "::": "127.0.0.1"} {
		b, err := broker.New(broker.Options{Host: host, Port: -1})
		if err != nil {
			t.Fatal(err)
		}
		if err := b.Start(); err != nil {
			t.Skipf("SKIPPED: this machine has no IPv6: %v", err)
		}
		t.Cleanup(b.Shutdown)
		_, port, err := net.SplitHostPort(b.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c := wire.Open(t, net.JoinHostPort(dial, port))
		if c.Info()["client_ip"] != dial || c.Info()["host"] != host {
			t.Errorf("on %s: INFO is %v", host, c.Info())
		}
		c.Send(wire.Login())
		c.Sync()
		natsgo.Flush(t, natsgo.Connect(t, b.URL()))
	}
}
