package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// costTrials are those that measure CPU time, rates and an idle cluster.
func costTrials() []trial {
	return []trial{
		{size: 2_000, run: refusedCreateCPU, rows: []target{
			{name: "no change: CPU of a refused key-value create", floor: 1.5, aim: 0.9},
		}},
		{size: 2_000, run: existingConsumerCPU, rows: []target{
			{name: "no change: CPU of creating a consumer that exists", floor: 1.5, aim: 0.9},
		}},
		{size: 5_000, run: lonePublishCost, rows: []target{
			{name: "lone publish: CPU", floor: 1.1, aim: 0.8},
			{name: "lone publish: median latency", floor: 1.1, aim: 0.8},
		}},
		{size: 50_000, synced: true, run: asyncCost(4 << 10), rows: []target{
			{name: "asynchronous 4 KiB, Trellis synced: CPU", floor: 1, aim: 0.7},
			{name: "asynchronous 4 KiB, Trellis synced: rate", unit: perSecond, higher: true, floor: 0.8, aim: 1.2},
		}},
		{size: 500_000, synced: true, run: asyncCost(128), rows: []target{
			{name: "asynchronous 128 B, Trellis synced: CPU"},
			{name: "asynchronous 128 B, Trellis synced: rate", unit: perSecond, higher: true, floor: 1.3, aim: 2.5},
		}},
		{run: emptyClusterCost, rows: []target{
			{name: "empty cluster: packets", unit: perSecond, floor: 3, aim: 1},
			{name: "empty cluster: resident memory", unit: bytesUsed},
			{name: "empty cluster: private memory", unit: bytesUsed, floor: 2, aim: 1.3},
			{name: "empty cluster: time to start", floor: 1.5, aim: 1},
		}},
	}
}

// refusedCreateCPU sends only the request that is refused. A client's Create follows it with a get.
func refusedCreateCPU(c *clusterSite) ([]float64, error) {
	if _, err := c.addBucket(); err != nil {
		return nil, err
	}
	create := nats.NewMsg(subjectOfKey(0))
	create.Header.Set(jetstream.ExpectedLastSubjSeqHeader, "0")
	cpu, err := c.clusterCPU(oneByOne(c.size, func(int) error {
		m, err := c.conn.RequestMsgWithContext(c.ctx, create)
		if err == nil && !strings.Contains(string(m.Data), "wrong last sequence") {
			err = fmt.Errorf("creating a key that exists gave %.200q", m.Data)
		}
		return err
	}))
	return []float64{cpu / float64(c.size)}, err
}

func existingConsumerCPU(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	create := func(int) error { return c.createConsumer(streamName, "same", "") }
	if err := create(0); err != nil {
		return nil, err
	}
	cpu, err := c.clusterCPU(oneByOne(c.size, create))
	return []float64{cpu / float64(c.size)}, err
}

func lonePublishCost(c *clusterSite) ([]float64, error) {
	if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
		return nil, err
	}
	payload, latencies := make([]byte, smallPayload), make([]float64, c.size)
	cpu, err := c.clusterCPU(oneByOne(c.size, func(i int) (err error) {
		latencies[i], err = timed(func() error { return c.request(streamSubject, payload, `"seq"`) })
		return err
	}))
	return []float64{cpu / float64(c.size), median(latencies)}, err
}

// asyncCost returns a trial of the CPU time per message and the rate of an asynchronous publisher.
func asyncCost(payload int) func(*clusterSite) ([]float64, error) {
	return func(c *clusterSite) ([]float64, error) {
		if _, err := c.addBenchStream(jetstream.LimitsPolicy); err != nil {
			return nil, err
		}
		var took float64
		cpu, err := c.clusterCPU(func() (err error) {
			took, err = timed(func() error { return c.storeAsync(c.size, payload, streamSubject) })
			return err
		})
		return []float64{cpu / float64(c.size), float64(c.size) / took * 1000}, err
	}
}

func emptyClusterCost(c *clusterSite) ([]float64, error) {
	if err := pause(c.ctx, 3*c.window); err != nil {
		return nil, err
	}
	before, errBefore := loopbackPackets()
	took, errPause := timed(func() error { return pause(c.ctx, 5*c.window) })
	after, errAfter := loopbackPackets()
	resident, private, err := c.cluster.residentMemory()
	figures := []float64{(after - before) / took * 1000, resident, private, c.startTime.Seconds() * 1000}
	return figures, cmp.Or(errBefore, errPause, errAfter, err)
}
