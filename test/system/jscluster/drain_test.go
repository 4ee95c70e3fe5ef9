//go:build integration

package jscluster

import (
	"strings"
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

func TestStreamReturnsToADrainedServerIfNoOtherHasItsAccount(t *testing.T) {
	vnet.Test(t, testStreamReturnsToADrainedServerIfNoOtherHasItsAccount)
}

func testStreamReturnsToADrainedServerIfNoOtherHasItsAccount(t *testing.T) {
	c := reserveCluster(t, 3).start()
	app := connect(t, c.named("n1"), "app")
	app.create("S", 3, "")
	app.leadWhenReady("S", "n1")
	app.stepDown("S")
	for _, s := range c.except("n1") {
		s.Settings.Config = strings.Replace(s.Settings.Config, "APP { jetstream: enabled, ", "APP { ", 1)
		s.Reload()
	}
	app.awaitOwner("S", "n2", "n3")
	app.publish("S", 1, 1)
}
