//go:build integration

package jscluster

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

func TestALeaderWithoutItsObjectStoreGivesWayToAReplicaThatCanRead(t *testing.T) {
	t.Parallel()
	const messages = 500
	c, dir, fakes := reserveCluster(t, 3), t.TempDir(), map[string]*s3test.Fake{}
	for _, s := range c.Servers {
		fakes[s.Name] = s3test.NewFake(t)
		s.Settings.Config += fmt.Sprintf(`storage { main { driver: tiered, keep_local: 2KB, object_size: 1KB, scrub: 0
			local { driver: file, dir: %q }, objects { driver: s3, timeout: "10m", %s } } }
			`, filepath.Join(dir, s.Name), s3test.Settings(fakes[s.Name].URL))
	}
	app := connect(t, c.start().Servers[0], "app")
	app.create("S", 3, "")
	app.publish("S", 1, messages)
	for _, fake := range fakes { // more than one round of uploads, so the first messages are only in objects
		poll.Until(t, func() error { return errorUnless(len(fake.Objects()) >= 10, "too few objects") })
	}
	reader, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "reader"})
	check(t, err)
	healthy := c.except(app.settled("S").Cluster.Leader)[1] // the last one that the leader asks
	for _, s := range c.except(healthy.Name) {
		fakes[s.Name].Fail(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			w.WriteHeader(http.StatusBadGateway)
		})
	}
	deliveries, err := reader.Messages()
	check(t, err)
	defer deliveries.Stop()
	for seen := map[string]bool{}; len(seen) < messages; {
		m, err := deliveries.Next(jetstream.NextMaxWait(testcluster.Patience))
		check(t, err)
		seen[string(m.Data())] = true
	}
	if leader := app.settled("S").Cluster.Leader; leader != healthy.Name {
		t.Errorf("%s leads, and only %s can read", leader, healthy.Name)
	}
	d := doctorOf(t, healthy)
	d.await("waits for its", "object store")
	d.refuses("APP/S", "a good copy")
}
