//go:build integration

package jscluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// Publishers and consumers keep working while the stream is scaled and its leader and peers change.
func TestTrafficDuringRandomAdministration(t *testing.T) {
	vnet.Test(t, testTrafficDuringRandomAdministration)
}

func testTrafficDuringRandomAdministration(t *testing.T) {
	c := startCluster(t, 4)
	admin, publisher := connect(t, c.Servers[0], "app"), connect(t, c.Servers[1], "app")
	reader := connect(t, c.Servers[2], "app")
	admin.create("S", 3, `,"allow_direct":true`)
	admin.create("OTHER", 3, "")
	consumer, err := reader.CreateConsumer(reader.ctx, "S", jetstream.ConsumerConfig{Durable: "C", AckWait: time.Second})
	check(t, err)
	var seen sync.Map
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		seen.Store(string(m.Data()), true)
		_ = m.Ack() // a lost ack causes a redelivery
	}, jetstream.PullExpiry(time.Second))
	check(t, err)
	defer consuming.Stop()

	ctx, stop := context.WithCancel(t.Context())
	var inspector sync.WaitGroup
	defer inspector.Wait()
	defer stop()
	inspector.Go(func() { // no change of leader may make the stream or its consumer seem to be missing
		for ctx.Err() == nil {
			_, err := reader.Consumer(ctx, "S", "C")
			if refusal := new(jetstream.APIError); errors.As(err, &refusal) && refusal.ErrorCode != 10008 {
				t.Errorf("consumer info: %v", err)
			}
			time.Sleep(testsize.Pick(25*time.Millisecond, 5*time.Millisecond))
		}
	})

	random := rand.New(rand.NewPCG(22, 4))
	last := publisher.publishDuring("S", 1, func() {
		for range testsize.Pick(12, 300) {
			switch info := admin.settled("S"); random.IntN(5) {
			case 0, 1:
				admin.must("STREAM.UPDATE.S", streamConfig("S", 1+random.IntN(3), `,"allow_direct":true`), nil)
			case 2:
				admin.call("STREAM.LEADER.STEPDOWN.S", "", nil)
			case 3:
				members := servers(info.Cluster)
				admin.call("STREAM.PEER.REMOVE.S", fmt.Sprintf(`{"peer":%q}`, members[random.IntN(len(members))]), nil)
			case 4:
				admin.call("STREAM.DELETE.OTHER", "", nil)
				admin.must("STREAM.CREATE.OTHER", streamConfig("OTHER", 3, ""), nil)
			}
		}
	})
	replicas := admin.settled("S").Config.Replicas
	admin.expectMessages("S", last)
	poll.Until(t, func() error {
		var info api.ConsumerInfo
		if admin.must("CONSUMER.INFO.S.C", "", &info); info.AckFloor.Stream != last {
			return fmt.Errorf("the consumer is at %+v of %d", info.AckFloor, last)
		}
		return nil
	})
	for n := uint64(1); n <= last; n++ {
		if _, ok := seen.Load(strconv.FormatUint(n, 10)); !ok {
			t.Errorf("message %d was not delivered", n)
		}
	}
	sys := connect(t, c.Servers[0], "sys")
	poll.Until(t, func() error {
		var stored uint64
		for _, s := range c.Servers {
			stored += sys.jsz(s).Messages
		}
		if stored != last*uint64(replicas) {
			return fmt.Errorf("the servers hold %d messages, want %d times %d", stored, replicas, last)
		}
		return nil
	})
}
