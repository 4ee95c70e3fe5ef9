//go:build integration && unix

package jscluster

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/poll"
)

// releasedVariable names the program of the last release.
const releasedVariable = "TRELLIS_TEST_RELEASED"

// lastRelease returns the program of the last release, and skips the test without one.
func lastRelease(t *testing.T) string {
	t.Helper()
	released := os.Getenv(releasedVariable)
	if released == "" {
		t.Skipf("runs with the program of the last release in %s", releasedVariable)
	}
	return released
}

func TestRollingUpgradeUnderLoadCanGoBackBeforeTheLastServer(t *testing.T) {
	t.Parallel()
	released := lastRelease(t)
	const current = ""
	all := startProgram(t, 3, released)
	app := all[0].connect("app")
	app.create("S", 3, "")
	app.create("OLD0", 1, "")
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)

	app.must("CONSUMER.CREATE.S.W", orderedConfig("S", ""), nil)

	forward, forwardBody := durableRequest("S", "up", `"deliver_policy":"new",`+forwardToT+"}")
	var last, acked, watched uint64
	for i, step := range []struct {
		server  int
		program string
	}{{0, current}, {1, current}, {1, released}, {0, released}, {0, current}, {1, current}, {2, current}} {
		p := all[step.server]
		app = all.except(p.name)[0].connect("app")
		last = app.publishDuring("S", last+1, func() {
			p.Stop()
			p.options.Program = step.program
			p.start()
			all.awaitHealthy()
		})
		app.leadWhenReady("S", p.name)
		acked = app.acknowledge("S", "C", acked, last)

		// Each program leads followers of the other when it confirms a refusal, and takes over an ordered consumer.
		refusal := app.request("S.x", "", jetstream.ExpectedLastSubjSeqHeader, "0")
		if !strings.Contains(refusal, "wrong last sequence") {
			t.Fatalf("a conditional publish got %s", refusal)
		}
		for watched < last {
			next := app.pull("S", "W").Sequence.Stream
			if next > watched+1 {
				t.Fatalf("the ordered consumer has delivered message %d after %d", next, watched)
			}
			watched = next
		}

		app.expectSelection("S")
		onlyThirdIsOld := i == 1
		if onlyThirdIsOld {
			app.must(forward, forwardBody, nil)
			app.must("CONSUMER.DELETE.S.up", "", nil)
		}

		// Each program deletes and scales what another has created.
		p.connect("sys").leadMeta(p)
		older, newer := fmt.Sprint("OLD", i), fmt.Sprint("OLD", i+1)
		app.create(newer, 1, "")
		app.publish(older, 1, 2)
		for _, replicas := range []int{3, 1, 2} {
			app.update(older, replicas, "")
		}
		app.expectMessages(older, 2)
		app.must("STREAM.DELETE."+older, "", nil)
	}
	app.expectMessages("S", last)
	poll.Until(t, func() error {
		if err := app.call(forward, forwardBody, nil); err != nil {
			return err
		}
		return nil
	})
	var names api.StreamNamesResponse
	app.must("STREAM.NAMES", "", &names)
	if fmt.Sprint(names.Streams) != "[OLD7 S]" {
		t.Errorf("the streams are %v", names.Streams)
	}
}

// expectSelection checks that the leader of a stream accepts a consumer with order per key.
func (c *client) expectSelection(stream string) {
	c.t.Helper()
	poll.Until(c.t, func() error {
		_, err := c.CreateConsumer(c.ctx, stream, jetstream.ConsumerConfig{
			Durable: "keyed", Metadata: map[string]string{"trellis.order_by": "subject"},
		})
		return err
	})
}

// leadMeta asks the meta leader to hand over to a server. It refuses if that is the server itself.
func (c *client) leadMeta(p *process) {
	c.t.Helper()
	c.call("META.LEADER.STEPDOWN", `{"placement":{"preferred":"`+p.name+`"}}`, nil)
}
