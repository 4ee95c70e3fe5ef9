package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

// In the flood from a leaf node, each stream on the hub has a publisher on the leaf node.
const (
	leafFloodStreams  = 4
	leafFloodMessages = 320 << 20 / leafFloodStreams / floodPayload // of each publisher
	slowSync          = 200 * time.Millisecond
)

// delayedSyncs is the command line that makes each fsync and fdatasync of a server return late. The server stays the
// started process, and a filter in the kernel lets its other calls pass.
func delayedSyncs(delay time.Duration) []string {
	return []string{
		"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=fsync,fdatasync",
		"-e", fmt.Sprint("inject=fsync,fdatasync:delay_exit=", delay.Microseconds()),
	}
}

// leafFlood is the result of a flood from a leaf node.
type leafFlood struct {
	peak float64 // the highest private memory of a server, as a part of its limit
	took time.Duration
}

func (s memorySuite) peakInLeafFlood(ctx context.Context) (float64, error) {
	result, err := s.floodFromLeaf(ctx)
	return result.peak, err
}

func (s memorySuite) timeOfLeafFlood(ctx context.Context) (float64, error) {
	result, err := s.floodFromLeaf(ctx)
	return result.took.Seconds(), err
}

// floodFromLeaf floods the streams of a hub whose syncs are slow. It fails if a message is lost.
func (s memorySuite) floodFromLeaf(ctx context.Context) (result leafFlood, err error) {
	d, err := s.deploySlowHub(ctx)
	if err != nil {
		return result, err
	}
	defer d.stop()
	hub, leaf := d.servers[0].addr, d.servers[1].addr
	var floods []*streamFlood
	for i := range leafFloodStreams {
		f, err := openLeafFlood(ctx, hub, leaf, fmt.Sprint("FLOOD", i))
		if err != nil {
			return result, fmt.Errorf("%w\n%s", err, d.logTail())
		}
		defer f.client.conn.Close()
		floods = append(floods, f)
	}
	began := time.Now()
	peak, err := d.peakPrivateDuring(atOnce(len(floods), func(i int) error {
		return floods[i].run(ctx, s.scaled(leafFloodMessages))
	}))
	if err != nil {
		return result, fmt.Errorf("%w\n%s", err, d.logTail())
	}
	return leafFlood{peak: peak / floodLimit, took: time.Since(began)}, nil
}

// deploySlowHub starts a hub with streams and slow syncs, and then its leaf node.
func (s memorySuite) deploySlowHub(ctx context.Context) (*deployment, error) {
	leaf := s.program
	leaf.open = true
	leaf.more = fmt.Appendf(nil, "budgets { server_memory: %d }\n", floodLimit)
	hub := leaf
	hub.streams = &keeping{sync: "always"}
	hub.wrap = delayedSyncs(slowSync)
	d, err := newDeployment(topology{
		func(_ int, all []linkAddresses) string { return leafListener(all[0].leaf) },
		func(_ int, all []linkAddresses) string {
			return fmt.Sprintf(`leafnodes { reconnect: "50ms", remotes: [{url: "nats://%v"}] }`, all[0].leaf)
		},
	}, hub, s.dir)
	if err != nil {
		return nil, err
	}
	err = d.startNext(ctx)
	if err != nil {
		return nil, err
	}
	d.program = leaf
	return d, d.start(ctx, 1)
}

// openLeafFlood creates a stream on the hub, and connects its publisher to the leaf node.
func openLeafFlood(ctx context.Context, hub, leaf address, name string) (*streamFlood, error) {
	f, err := openStreamFlood(ctx, hub, name, 1)
	if err != nil {
		return nil, err
	}
	f.client.conn.Close()
	err = probeInterest(leaf, hub) // the leaf node then knows of the stream
	if err != nil {
		return nil, err
	}
	f.client, err = dialNats(leaf)
	if err != nil {
		return nil, err
	}
	f.js, err = jetstream.New(f.client.conn)
	if err != nil {
		f.client.conn.Close()
		return nil, err
	}
	return f, nil
}
