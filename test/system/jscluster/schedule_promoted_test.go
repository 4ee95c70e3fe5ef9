//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/vnet"
)

// scheduleJob stores a schedule on S.NAME that publishes a word on S.out.
func (c *client) scheduleJob(name, word string, after time.Duration) {
	c.t.Helper()
	_, err := c.PublishMsg(c.ctx, &nats.Msg{Subject: "S." + name, Data: []byte(word), Header: nats.Header{
		"Nats-Schedule":        {"@at " + time.Now().Add(after).Format(time.RFC3339)},
		"Nats-Schedule-Target": {"S.out"},
	}})
	check(c.t, err)
}

func TestPromotedCopyRunsOnlyTheJobsThatItsUpstreamHasLeft(t *testing.T) {
	test := func(t *testing.T, servers int, upstream string, restarts bool) {
		c := reserveCluster(t, servers)
		c.Servers[0].Settings.Standalone = servers == 1
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", 1, `,"allow_msg_schedules":true`)
		copyConfig := fmt.Sprintf(`{"name":"C","num_replicas":%d,`, servers)
		app.must("STREAM.CREATE.C", copyConfig+upstream+"}", nil)
		pause := func() { time.Sleep(5 * time.Second) }
		pause()
		app.scheduleJob("a", "ran", 2*time.Second)
		app.scheduleJob("b", "replaced", time.Minute)
		app.scheduleJob("c", "cancelled", time.Minute)
		app.scheduleJob("d", "first", 2*time.Second)
		pause()
		app.scheduleJob("b", "successor", 2*time.Second)
		app.scheduleJob("d", "pending", time.Minute)
		_, err := app.PublishMsg(app.ctx, &nats.Msg{
			Subject: "S.cancellations", Data: []byte("cancellation"),
			Header: nats.Header{"Nats-Scheduler": {"S.c"}, "Nats-Schedule-Next": {"purge"}},
		})
		check(t, err)
		pause()
		app.storeWords("S.cancellations", "later") // so that neither subject ends with the news of a schedule's end
		app.storeWords("S.out", "end")
		pause()

		app.must("STREAM.DELETE.S", "", nil)
		app.must("STREAM.UPDATE.C", copyConfig+`"subjects":["S.>"],"allow_msg_schedules":true}`, nil)
		if restarts {
			app = c.restartTogether(c.Servers...)
		}
		time.Sleep(90 * time.Second)
		const want = "ran first cancellation successor later end pending"
		app.expectWords("C", want)
		app = c.restartTogether(c.Servers...)
		pause()
		app.expectWords("C", want)
	}
	for _, servers := range []int{1, 3} {
		for kind, upstream := range map[string]string{
			"mirror": `"mirror":{"name":"S"}`, "source": `"sources":[{"name":"S"}]`,
		} {
			for _, restarts := range []bool{false, true} {
				t.Run(fmt.Sprintf("%d servers, %s, restarts %t", servers, kind, restarts), func(t *testing.T) {
					vnet.Test(t, func(t *testing.T) { test(t, servers, upstream, restarts) })
				})
			}
		}
	}
}
