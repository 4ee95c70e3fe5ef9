//go:build integration

package jscluster

import (
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStepDownsOfConsumersDoNotReturnToADrainedServer(t *testing.T) {
	vnet.Test(t, testStepDownsOfConsumersDoNotReturnToADrainedServer)
}

func testStepDownsOfConsumersDoNotReturnToADrainedServer(t *testing.T) {
	app := connect(t, reserveCluster(t, 3).start().named("n1"), "app")
	app.create("S", 3, "")
	_, err := app.CreateConsumer(app.ctx, "S", jetstream.ConsumerConfig{Durable: "C"})
	check(t, err)
	for range 3 {
		drained := app.settled("S").Cluster.Leader
		app.must("STREAM.LEADER.STEPDOWN.S", "", nil)
		app.settled("S")
		for step := range 3 {
			app.must("CONSUMER.LEADER.STEPDOWN.S.C", "", nil)
			if app.settled("S").Cluster.Leader == drained {
				t.Fatalf("step %d has moved the stream back to %s", step, drained)
			}
		}
	}
}
