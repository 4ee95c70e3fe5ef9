package broker_test

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestServicesCannotWriteProtocol(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, broker.Options{})
	service := newCollector(t, b).service
	c := wire.Ready(t, b.Addr().String())
	c.Send("SUB > 1\r\n")
	c.Sync()
	for _, bad := range []struct{ subject, reply, header, want string }{
		{"a b", "", "", "invalid subject"},
		{"a", "r\r\nPING", "", "invalid subject"},
		{"a", "", "NATS/1.0\r\nA: b\nc\r\n\r\n", "invalid header"},
	} {
		err := service.Publish("", bad.subject, bad.reply, []byte(bad.header), nil)
		if err == nil || !strings.Contains(err.Error(), bad.want) {
			t.Errorf("Publish(%q): %v", bad, err)
		}
	}
	batch := []broker.Outgoing{
		{Subject: []byte("a\tb")},
		{Subject: []byte("a"), Reply: []byte("r r")},
		{To: []byte("inbox"), Subject: []byte("geo.New Zealand\r\n"), Body: []byte("stored")},
	}
	if err := service.Send("", batch); err != nil {
		t.Fatal(err)
	}
	if batch[0].Reached || batch[1].Reached || !batch[2].Reached {
		t.Errorf("reached: %v, %v, %v; want only the last", batch[0].Reached, batch[1].Reached, batch[2].Reached)
	}
	c.Expect("MSG geo.New_Zealand__ 1 6\r\nstored\r\n")
}
