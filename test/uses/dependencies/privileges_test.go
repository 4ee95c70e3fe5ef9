//go:build unix

package dependencies

import (
	"fmt"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// A database that refuses only deletions takes some writes. That is still an outage, and no message is its cause.
func TestPublishesAreKeptWhileTheDatabaseRefusesDeletions(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const limit = 1000
	for _, servers := range []int{1, 3} {
		t.Run(fmt.Sprint(servers, " servers"), func(t *testing.T) {
			t.Parallel()
			db := testdb.Start(t, dbserver.Postgres, "shared_buffers=16MB")
			must(t, db.Execute(t.Context(), "CREATE ROLE app LOGIN", "GRANT ALL ON SCHEMA public TO app"))
			d := storeAt("", func(*broker) string { return "host=" + postgresFolder(db) + " user=app dbname=postgres" })
			d.load = new(workload)
			c := newCluster(t, d, servers)
			c.start()
			defer d.load.giveUp()
			client := d.load.clients[0]
			full := jetstream.StreamConfig{Name: "WORK", Subjects: []string{"work.>"}, MaxMsgs: limit}
			must(t, errorOf(client.UpdateStream(t.Context(), full)))
			for range limit { // each further message then removes one of these
				must(t, client.Conn().Publish("work.old", nil))
			}
			must(t, errorOf(client.Publish(t.Context(), "work.old", nil)))

			traffic := startNumberedTraffic(d.load)
			must(t, db.Execute(t.Context(), "REVOKE DELETE ON ALL TABLES IN SCHEMA public FROM app"))
			time.Sleep(12 * time.Second)
			must(t, db.Execute(t.Context(), "GRANT DELETE ON ALL TABLES IN SCHEMA public TO app"))
			d.load.timeResumption()
			t.Log("writes resume after", d.load.resumption())
			traffic.stop()
			if dropped, disorder := traffic.audit(c); len(dropped) > 0 || disorder != nil {
				t.Errorf("dropped: %v; order: %v", dropped, disorder)
			}
		})
	}
}
