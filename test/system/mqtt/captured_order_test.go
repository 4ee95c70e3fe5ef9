//go:build integration

package mqtt

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestStreamThatIsOftenFullKeepsTheOrderOfADevice(t *testing.T) {
	for seed := range uint64(testsize.Pick(4, 40)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) { drainFullQueue(t, seed) })
		})
	}
}

// drainFullQueue sends readings of many sizes, so that a queue often has room for one, but not for the one before.
func drainFullQueue(t *testing.T, seed uint64) {
	const readings = 200
	r := rand.New(rand.NewPCG(seed, 0))
	c, addrs := startCluster(t)
	js := capture(t, c.Servers[0], nats.StreamConfig{
		Replicas: 1 + 2*int(seed%2), Retention: nats.WorkQueuePolicy, Discard: nats.DiscardNew, MaxBytes: 20_000,
	})
	worker, err := js.PullSubscribe("telemetry.>", "worker")
	must(t, err)
	device, _ := openWhenReady(t, func() string { return addrs[r.IntN(len(addrs))] }, 4, Connect{})
	var publishes []Packet
	for n := 1; n <= readings; n++ {
		payload := strconv.Itoa(n) + strings.Repeat(" ", r.IntN(2)*r.IntN(4000))
		publishes = append(publishes, Packet{Topic: "telemetry/pump", Payload: payload, QoS: 1, ID: uint16(n)})
	}
	device.Send(publishes...)
	var got []string
	for len(got) < readings {
		jobs, err := worker.Fetch(1+r.IntN(30), nats.MaxWait(time.Minute))
		must(t, err)
		for _, job := range jobs {
			got = append(got, strings.TrimSpace(string(job.Data)))
			must(t, job.Ack())
		}
	}
	equal(t, "the readings", got, numbers(1, readings))
	expectAcknowledged(t, device, 1, 1, readings)
}
