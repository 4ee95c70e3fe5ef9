package differential

import (
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const shopConfig = `jetstream { store_dir: data }
accounts { SHOP { users: [{user: shop, password: p}], jetstream: enabled } }`

// Both servers send the same status, and pin the same client next. The compatibility page has the difference in time.
func TestUnpinEndsTheOldRequestWithoutWaitingForAMessage(t *testing.T) {
	t.Parallel()
	const pull = apiPrefix + "CONSUMER.MSG.NEXT.S.C"
	servers := startBoth(t, shopConfig)
	for s, waitingAfterUnpin := range map[*server.Server]uint64{servers.trellis: 1, servers.reference: 2} {
		shop := tenantOf(t, s, "shop")
		awaitWaiting := func(n uint64) {
			shop.await("CONSUMER.INFO.S.C", "", func(info any) bool { return number(info, "num_waiting") == n })
		}
		shop.stream("S", "")
		shop.consumer("S", "C", `,"priority_policy":"pinned_client","priority_groups":["g"],"priority_timeout":`+hour)
		shop.send("s.a", "first")
		old, standby := natsgo.Subscribe(t, shop.nc, nats.NewInbox()), natsgo.Subscribe(t, shop.nc, nats.NewInbox())
		shop.must(shop.nc.PublishRequest(pull, old.Subject, []byte(`{"group":"g","batch":2}`)))
		natsgo.Expect(t, old, "s.a", "first")
		shop.must(shop.nc.PublishRequest(pull, standby.Subject, []byte(`{"group":"g"}`)))
		awaitWaiting(2)

		shop.api("CONSUMER.UNPIN.S.C", `{"group":"g"}`)
		awaitWaiting(waitingAfterUnpin)
		shop.send("s.a", "second")
		natsgo.Expect(t, standby, "s.a", "second")
		m, err := old.NextMsg(server.Patience)
		shop.must(err)
		if m.Header.Get("Status") != "423" {
			t.Errorf("the old request gets %v %q", m.Header, m.Data)
		}
	}
}
