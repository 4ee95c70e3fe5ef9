//go:build unix

package consensus

import (
	"context"
	"encoding/binary"
	"log/slog"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus/memnet"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/memory"
)

// idleMachine has no state, so that benchmarks measure this package alone.
type idleMachine struct{ Machine }

func (idleMachine) Follow([]storage.Op) error    { return nil }
func (idleMachine) Lead()                        {}
func (idleMachine) Resign(context.Context) error { return nil }

// benchCluster starts three servers in this process, on the memory driver and in real time. It returns their groups.
func benchCluster(b *testing.B, count int) (*memnet.Net, [3][]*Group) {
	net, names := memnet.New(), []string{"a", "b", "c"}
	b.Cleanup(net.Close)
	var groups [3][]*Group
	for i, name := range names {
		driver := memory.Driver{}
		settings, _ := conformance.Settings(b, driver.Describe().Options, `{}`)
		st, err := store.Open(b.Context(), store.Options{
			Name: "memory", Driver: driver, Settings: settings, Host: new(conformance.Host),
			Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			b.Fatal(err)
		}
		node := NewNode(Options{Server: name, Network: net.Join(name)})
		b.Cleanup(func() { node.Close(); _, _ = st.Close(context.Background()) })
		for k := range count {
			session, opening := st.Session()
			o := GroupOptions{Store: session, StoreEpoch: opening.Epoch, Incarnation: 1, Machine: idleMachine{}}
			binary.BigEndian.PutUint32(o.ID[:], uint32(k+1))
			for m := range names {
				o.Bootstrap = append(o.Bootstrap, Member{names[(k+m)%3], 1})
			}
			g, err := node.OpenGroup(b.Context(), o)
			if err != nil {
				b.Fatal(err)
			}
			g.SetMembers(names)
			g.Start()
			groups[i] = append(groups[i], g)
		}
	}
	awaitLeaders(b, groups[:])
	return net, groups
}

func awaitLeaders(b *testing.B, servers [][]*Group) {
	for k := range servers[0] {
		if !eventually(time.Minute, func() bool {
			for _, groups := range servers {
				if groups[k].currentProposer() != nil {
					return true
				}
			}
			return false
		}) {
			b.Fatal("a group has no leader")
		}
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func memoryInUse() float64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return float64(stats.HeapAlloc + stats.StackInuse)
}

// BenchmarkEntry commits one small step at a time. The figures are those of all three servers together.
func BenchmarkEntry(b *testing.B) {
	net, groups := benchCluster(b, 1)
	g, log, done := groups[0][0], storage.LogID{9}, make(chan error, 1)
	report := func(err error) { done <- err }
	commit := func(op storage.Op) {
		if err := g.SubmitStep([]storage.Op{op}, nil, report); err != nil || <-done != nil {
			b.Fatal("a step failed")
		}
	}
	commit(storage.Op{Kind: storage.Create, Log: log})
	cpu, frames, payload := cpuTime(), net.Frames(), make([]byte, 128)
	var seq atomic.Uint64
	b.ReportAllocs()
	for b.Loop() {
		commit(storage.Op{
			Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: seq.Add(1), Payload: payload}},
		})
	}
	b.ReportMetric(float64(cpuTime()-cpu)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(float64(net.Frames()-frames)/float64(b.N), "frames/op")
}

// BenchmarkThousandGroups reports what idle groups cost each server, and how long the loss of a server leaves any of
// them without a leader. Run it with -benchtime 1x.
func BenchmarkThousandGroups(b *testing.B) {
	const idle = 10 * time.Second
	before := memoryInUse()
	net, groups := benchCluster(b, 1000)
	time.Sleep(2 * time.Second)
	b.ReportMetric((memoryInUse()-before)/3/(1<<20), "MiB/server")
	b.ReportMetric(float64(runtime.NumGoroutine())/3, "goroutines/server")
	cpu := cpuTime()
	time.Sleep(idle)
	b.ReportMetric(100*float64(cpuTime()-cpu)/float64(idle)/3, "%cpu/server")
	start := time.Now()
	net.Leave("a")
	awaitLeaders(b, groups[1:])
	b.ReportMetric(float64(time.Since(start).Milliseconds()), "ms/failover")
}
