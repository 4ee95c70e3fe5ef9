package stantest

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func TestIdleBridgeCausesNoAdvisories(t *testing.T) {
	onVirtualTime(t, func(t *testing.T) {
		sc := withTransform(t, "publish", kindsOfChannel["bridged"])
		must(t, sc.Publish("t.a", []byte("one")))
		time.Sleep(10 * time.Second)
		advisories := natsgo.Subscribe(t, sc.NatsConn(), "$JS.EVENT.ADVISORY.>")
		if m, err := advisories.NextMsg(time.Minute); err == nil {
			t.Errorf("got the advisory %s", m.Data)
		}
	})
}
