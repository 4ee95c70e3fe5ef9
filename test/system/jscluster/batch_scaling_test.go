//go:build integration

package jscluster

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestOpenBatchesSurviveAChangeOfReplicas(t *testing.T) {
	const batches = `,"allow_atomic":true,"allow_batched":true`
	for _, replicas := range [][2]int{{3, 1}, {2, 1}, {1, 3}, {3, 2}} {
		t.Run(fmt.Sprint(replicas[0], " to ", replicas[1]), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := startCluster(t, 3)
				app := connect(t, c.Servers[0], "app")
				app.create("S", replicas[0], batches)
				acks, abandoned := app.subscribe("acks.>"), app.subscribe("$JS.EVENT.ADVISORY.STREAM.BATCH_ABANDONED.S")
				check(t, app.nc.PublishRequest("S.x", "acks.fast.10.fail.1.0.$FI", nil))
				app.next(acks)
				for _, id := range []string{"atomic", "idle"} {
					app.request("S.x", "", "Nats-Batch-Id", id, "Nats-Batch-Sequence", "1")
				}

				app.must("STREAM.UPDATE.S", streamConfig("S", replicas[1], batches), nil)
				app.settled("S")
				time.Sleep(2 * time.Second)

				ack := app.request("S.x", "",
					"Nats-Batch-Id", "atomic", "Nats-Batch-Sequence", "2", "Nats-Batch-Commit", "1")
				if !strings.Contains(ack, `"count":2`) {
					t.Errorf("the atomic batch ends with %s", ack)
				}
				check(t, app.nc.PublishRequest("S.x", "acks.fast.10.fail.2.2.$FI", nil))
				if ack := app.next(acks).Data; !bytes.Contains(ack, []byte(`"count":2`)) {
					t.Fatalf("the fast batch ends with %s", ack)
				}
				if advisory := app.next(abandoned).Data; !bytes.Contains(advisory, []byte(`"idle"`)) {
					t.Errorf("the advisory is %s", advisory)
				}
				app.awaitMessages("S", 4)
			})
		})
	}
}
