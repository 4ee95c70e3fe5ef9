package httpapi_test

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

func stampsSender(kinds string) string {
	return `transforms: [{ name: who, driver: identity, on: publish, subjects: a, config: { header: Sender }, ` +
		kinds + " }]\n" + app("{ user: ann, password: secret }")
}

func TestCallersCannotForgeAHeaderUnlessTheStartHasWarned(t *testing.T) {
	t.Parallel()
	s := start(t, stampsSender("kinds: [STANDARD, WEBSOCKET, MQTT, MQTT_WS]"))
	s.WaitFor(`transform "who": kinds lacks MODULE`)
	s.reload(stampsSender("except_kinds: [LEAFNODE, LEAFNODE_WS]"))
	nc := s.nats("app")
	sub := natsgo.Subscribe(t, nc, "a")
	natsgo.Flush(t, nc)
	s.do("ann", publishLine, "", "Nats-Header-Sender", "boss").expect(202, "")
	if got := natsgo.Expect(t, sub, "a", "").Header.Values("Sender"); len(got) != 1 || got[0] != "ann" {
		t.Errorf("the sender is %q", got)
	}
}
