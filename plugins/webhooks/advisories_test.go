package webhooks_test

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestIdleEndpointsCauseNoAdvisories(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(r.endpoint("up", ""), r.endpoint("waiting", "")))
		s.createConsumer("up", 1)
		time.Sleep(10 * time.Second)
		advisories := natsgo.Subscribe(t, s.js.Conn(), "$JS.EVENT.ADVISORY.>")
		if m, err := advisories.NextMsg(time.Minute); err == nil {
			t.Errorf("got the advisory %s", m.Data)
		}
	})
}
