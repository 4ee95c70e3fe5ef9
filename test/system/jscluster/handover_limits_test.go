//go:build integration

package jscluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// slowHandover is a cluster with a replicated stream S, whose leader has a brake on "S.slow". The stream UP, on the
// server of the client, republishes to S.
type slowHandover struct {
	*cluster
	app    *client
	leader *testcluster.Server
	brake  *brake
}

func startSlowHandover(t *testing.T) *slowHandover {
	c := reserveCluster(t, 3, `transforms: [{name: brake, driver: brake, on: ingest, subjects: "S.slow"}]`)
	brakes := make(map[string]*brake)
	for _, s := range c.Servers {
		brakes[s.Name] = &brake{server: s}
		s.Drivers.Transform = append(s.Drivers.Transform, brakes[s.Name])
	}
	leader := connect(t, c.start().Servers[0], "app").create("S", 3, `,"storage":"memory"`).Cluster.Leader
	app := connect(t, c.except(leader)[0], "app")
	app.create("UP", 1, on(app.server.Name)+`,"storage":"memory","republish":{"src":"UP.x","dest":"S.x"}`)
	app.settled("S")
	return &slowHandover{cluster: c, app: app, leader: c.named(leader), brake: brakes[leader]}
}

// stepDownBehind starts a step-down while the leader has a backlog, of which each message takes so long.
func (h *slowHandover) stepDownBehind(messages, size int, each time.Duration) {
	h.brake.delay.Store(int64(each))
	publisher := rawClient(h.t, h.leader)
	publisher.Send(strings.Repeat(wire.Pub("S.slow", strings.Repeat("x", size)), messages))
	publisher.Sync() // what is still unread would be held for the successor
	h.app.send("STREAM.LEADER.STEPDOWN.S", "")
	time.Sleep(100 * time.Millisecond) // the hold begins
}

// awaitOutcome waits until there is another leader, and each message is stored or counted. It returns that count.
func (h *slowHandover) awaitOutcome(messages int) (dropped int64) {
	h.t.Helper()
	poll.Until(h.t, func() error {
		var info api.StreamInfo
		err := h.app.call("STREAM.INFO.S", "", &info)
		if err != nil {
			return err
		}
		dropped = droppedBy(h.Servers...)
		moved := fromLeader(&info) && info.Cluster.Leader != h.leader.Name
		if !moved || int64(info.State.Messages)+dropped != int64(messages) {
			return fmt.Errorf("moved: %v; of %d, %d are stored and %d dropped",
				moved, messages, info.State.Messages, dropped)
		}
		return nil
	})
	return dropped
}

func TestAStepDownWaitsForABacklogWhileItShrinks(t *testing.T) {
	testsize.ExtendedOnly(t)
	for name, c := range map[string]struct {
		messages, size int
		each, longest  time.Duration // for one message, and for a publisher that is held
		fits           bool
	}{
		"9.5 seconds of large messages": {95, 32 << 10, 100 * time.Millisecond, 10 * time.Second, true},
		"9.5 seconds of small messages": {9500, 100, time.Millisecond, 10 * time.Second, true},
		"a stall of 1.9 seconds":        {1, 100, 1900 * time.Millisecond, 3 * time.Second, true},
		"20 seconds of messages":        {200, 16 << 10, 100 * time.Millisecond, 21 * time.Second, true},
		"a stall of 20 seconds":         {1, 100, 20 * time.Second, 5 * time.Second, false},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				h := startSlowHandover(t)
				h.stepDownBehind(c.messages, c.size, c.each)
				began := time.Now()
				_, err := h.app.nc.Request("S.x", nil, time.Minute)
				check(t, err)
				held := time.Since(began)
				dropped := h.awaitOutcome(c.messages + 1)
				inTime := held > c.longest/2 && held <= c.longest
				if !inTime || (dropped == 0) != c.fits {
					t.Errorf("a publisher is held for %v, and %d messages are dropped", held, dropped)
				}
			})
		})
	}
}

func TestAStepDownDefersRepublishedMessagesUpToTheLimit(t *testing.T) {
	testsize.ExtendedOnly(t)
	const fitting = 64 // of 128 KiB
	for _, excess := range []int{0, 10} {
		t.Run(fmt.Sprint(excess, " past the limit"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				h := startSlowHandover(t)
				h.stepDownBehind(1, 100, 1500*time.Millisecond)
				for range fitting + excess {
					_, err := h.app.Publish(t.Context(), "UP.x", make([]byte, 128<<10))
					check(t, err)
				}
				if dropped := h.awaitOutcome(1 + fitting + excess); dropped != int64(excess) {
					t.Errorf("%d messages are dropped", dropped)
				}
			})
		})
	}
}
