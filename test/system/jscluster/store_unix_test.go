//go:build integration && unix

package jscluster

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

const liteStore = "storage { default: default, lite { driver: sqlite, file: lite.db } }\n"

func (all processes) addLiteStore() {
	for _, p := range all {
		p.options.Config += liteStore
		if line := p.Reload(p.options.Config); !strings.HasPrefix(line.Text, "Reloaded") {
			p.t.Fatal(line.Text)
		}
	}
	app := all[0].connect("app")
	poll.Until(app.t, func() error { // the meta group has heard of the store on all servers
		if err := app.call("STREAM.CREATE.PROBE", streamConfig("PROBE", len(all), inStore("lite")), nil); err != nil {
			return err
		}
		return nil
	})
	app.must("STREAM.DELETE.PROBE", "", nil)
}

// fill is publish for many messages, while no server fails.
func (c *client) fill(stream string, last uint64) {
	c.t.Helper()
	const window = 1000
	for first := uint64(1); first <= last; first += window {
		var answers []jetstream.PubAckFuture
		for n := first; n < first+window && n <= last; n++ {
			answer, err := c.PublishAsync(stream+".x", strconv.AppendUint(nil, n, 10))
			check(c.t, err)
			answers = append(answers, answer)
		}
		for _, answer := range answers {
			select {
			case <-answer.Ok():
			case err := <-answer.Err():
				c.t.Fatal(err)
			}
		}
	}
}

// awaitMover returns a server that has begun to move a replica.
func (all processes) awaitMover() (mover *process) {
	moving := func(line server.Line) bool { return strings.Contains(line.Text, "Moving the replica") }
	poll.Until(all[0].t, func() error {
		for _, mover = range all {
			if slices.ContainsFunc(mover.Log(), moving) {
				return nil
			}
		}
		return fmt.Errorf("no server moves")
	})
	return mover
}

func TestMoveToAnotherStoreSurvivesKills(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	all := startProcesses(t, 3)
	all.addLiteStore()
	app := all[0].connect("app")
	app.create("S", 3, "")
	last := testsize.Pick[uint64](5000, 200_000)
	app.fill("S", last)
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	acked := app.acknowledge("S", "C", 0, 5)

	t.Log("each server is killed once it has begun to move")
	app.must("STREAM.UPDATE.S", streamConfig("S", 3, inStore("lite")), nil)
	for spared := all; len(spared) > 0; {
		victim := spared.awaitMover()
		spared = spared.except(victim.name)
		victim.Kill()
		app = all.except(victim.name)[0].connect("app")
		last = app.publishDuring("S", last+1, victim.start)
	}
	app.awaitInfo("S", "the end of the move", func(info *api.StreamInfo) bool {
		return fromLeader(info) && info.Cluster.Desired == nil
	})
	all.awaitHealthy()
	app.acknowledge("S", "C", acked, acked+5)
	app.expectMessages("S", last)
	for _, p := range all {
		p.Kill()
	}
	for _, p := range all {
		if logs := storedLogs(t, p.options.Dir, p.options.Config); logs["default"] > 0 || logs["lite"] == 0 {
			t.Errorf("%s has the logs %v", p.name, logs)
		}
	}
}

// The command checks each response against nats-server's schema.
func TestNATSCommandChangesTheStore(t *testing.T) {
	t.Parallel()
	all := startProcesses(t, 3)
	all.addLiteStore()
	first, app := all[0], all[0].connect("app")
	first.nats(t, "app", "stream add S --subjects S.> --replicas 3 --metadata trellis.store=lite --defaults")
	first.nats(t, "app", "stream add ONE --subjects ONE.> --defaults")
	first.nats(t, "app", "stream edit ONE --force --metadata trellis.store=lite")
	all.named(app.settled("ONE").Cluster.Leader).WaitFor(movedLine)

	all[2].Stop() // so that the move lasts
	app.awaitInfo("S", "an offline replica", func(info *api.StreamInfo) bool {
		return fromLeader(info) && info.Cluster.Replicas[1].Offline
	})
	app.must("INFO", "", nil) // there is a meta leader
	first.nats(t, "app", "stream edit S --force --metadata trellis.store=default")
	first.nats(t, "app", "stream info S --json", "moving to store 'default'")
}
