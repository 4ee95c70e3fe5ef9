//go:build integration

package jscluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRestoreKeepsTheDelayOfANak(t *testing.T) {
	test := func(t *testing.T, servers int, delay time.Duration, backOff []time.Duration) {
		c := reserveCluster(t, servers)
		c.Servers[0].Settings.Standalone = servers == 1
		app := connect(t, c.start().Servers[0], "app")
		app.create("S", servers, "")
		app.storeWords("S.x", "job")
		worker, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "worker", BackOff: backOff})
		check(t, err)
		job, err := worker.Next()
		check(t, err)
		check(t, job.NakWithDelay(delay))
		due := time.Now().Add(delay)
		time.Sleep(time.Second)

		for range 2 {
			saved, archive := app.backUp("S")
			app.must("STREAM.DELETE.S", "", nil)
			app.restore(saved, archive)
		}
		_, err = worker.Next(jetstream.FetchMaxWait(2 * delay))
		check(t, err)
		if late := time.Since(due); late.Abs() > time.Second {
			t.Errorf("the job has come %v after its time", late)
		}
	}
	for _, servers := range []int{1, 3} {
		for _, delay := range []time.Duration{20 * time.Second, 2 * time.Minute} {
			for _, backOff := range [][]time.Duration{nil, {5 * time.Second, time.Minute}} {
				t.Run(fmt.Sprintf("%d servers, delay %v, backoff %v", servers, delay, backOff), func(t *testing.T) {
					vnet.Test(t, func(t *testing.T) { test(t, servers, delay, backOff) })
				})
			}
		}
	}
}
