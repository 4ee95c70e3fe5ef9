package replica_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/replication/replica"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// benchCluster runs replicas on real files, in real time, with a network in memory.
type benchCluster struct {
	b       *testing.B
	net     *memnet.Net
	settled chan *engine.Batch
	leader  chan *replica.Replica
	engine.Frontend
}

func (c *benchCluster) Admit(_, _ int64) error                 { return nil }
func (c *benchCluster) Shrunk(int64)                           {}
func (c *benchCluster) Ready(*engine.Consumer, *runqueue.Turn) {}

func (c *benchCluster) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		c.settled <- b
	}
}

func (c *benchCluster) check(err error) {
	if err != nil {
		c.b.Fatal(err)
	}
}

// batchesInFlight is the number of batches that a publisher keeps outstanding.
const batchesInFlight = 16

func newBenchCluster(b *testing.B, founders string) (*benchCluster, *replica.Replica) {
	c := &benchCluster{
		b: b, net: memnet.New(), settled: make(chan *engine.Batch, batchesInFlight),
		leader: make(chan *replica.Replica, 10),
	}
	b.Cleanup(c.net.Close)
	var members []consensus.Member
	for name := range strings.SplitSeq(founders, "") {
		members = append(members, consensus.Member{Server: name, Incarnation: 1})
	}
	for _, m := range members {
		c.start(m.Server, members)
	}
	return c, <-c.leader
}

func (c *benchCluster) start(name string, founders []consensus.Member) *replica.Replica {
	ctx, settings := context.Background(), fmt.Sprintf(`{"dir": %q}`, c.b.TempDir())
	files := enginetest.OpenStore(c.b, file.Driver{}, settings, slog.New(slog.DiscardHandler))
	stores := enginetest.Shelf{"main": files}
	e, err := engine.Open(ctx, engine.Options{Stores: stores})
	c.check(err)
	node := consensus.NewNode(consensus.Options{Server: name, Network: c.net.Join(name)})
	r, err := replica.Open(ctx, replica.Options{
		Engine: e, Node: node, ID: streamID, Name: streamName, Settings: engine.Settings{Store: "main"},
		Incarnation: 1, Bootstrap: founders, Frontend: c, OnLead: func(r *replica.Replica) { c.leader <- r },
	})
	c.check(err)
	c.b.Cleanup(func() {
		c.check(r.Close(ctx))
		node.Close()
		c.check(e.Close(ctx))
		c.check(stores.Close())
	})
	r.Start()
	return r
}

// publish appends n messages of a size, in batches of about 32 KB.
func (c *benchCluster) publish(s *engine.Stream, n, size int) {
	subject, body := []byte("bench.subject"), make([]byte, size)
	for range batchesInFlight {
		c.settled <- new(engine.Batch)
	}
	for n > 0 {
		batch := c.collect()
		for bytes := 0; n > 0 && bytes < 32<<10; n, bytes = n-1, bytes+size {
			batch.Add(subject, nil, body, nil)
		}
		s.Append(batch)
	}
	for range batchesInFlight {
		c.collect()
	}
}

func (c *benchCluster) collect() *engine.Batch {
	batch := <-c.settled
	if len(batch.Messages) > 0 {
		c.check(batch.Messages[0].Outcome.Err)
	}
	batch.Reset()
	return batch
}

func BenchmarkPublish(b *testing.B) {
	for _, size := range []int{128, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			c, leader := newBenchCluster(b, "abc")
			b.SetBytes(int64(size))
			b.ResetTimer()
			c.publish(leader.Stream(), b.N, size)
			b.StopTimer()
		})
	}
}

func BenchmarkConsume(b *testing.B) {
	c, leader := newBenchCluster(b, "abc")
	c.publish(leader.Stream(), b.N, 128)
	consumer, err := leader.Stream().AddConsumer(b.Context(), "c", engine.ConsumerSettings{AckWait: time.Minute}, nil)
	c.check(err)
	var page engine.Page
	b.ResetTimer()
	for n := 0; n < b.N; n += len(page.Deliveries) {
		c.check(consumer.Fetch(b.Context(), 256, &page))
		for i := range page.Deliveries {
			consumer.Acknowledge(engine.Acknowledgement{Seq: page.Deliveries[i].Seq}, nil)
		}
	}
	b.StopTimer()
}

// BenchmarkCatchUp measures the copy of a stream to a new replica, per message.
func BenchmarkCatchUp(b *testing.B) {
	for _, size := range []int{128, 4096} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			c, leader := newBenchCluster(b, "a")
			c.publish(leader.Stream(), b.N, size)
			b.SetBytes(int64(size))
			b.ResetTimer()
			joiner := c.start("b", nil)
			leader.Group().SetMembers([]string{"a", "b"})
			for !joiner.Group().Current() {
				time.Sleep(time.Millisecond)
			}
			b.StopTimer()
			if got := joiner.Stream().State().Messages; got != uint64(b.N) {
				b.Errorf("the copy has %d messages, want %d", got, b.N)
			}
		})
	}
}
