//go:build integration

package jscluster

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// slowDown lets the stores behind a lock complete their writes only once in each period, until the test ends.
func slowDown(t *testing.T, stores *wait.RWMutex, period time.Duration) {
	var done sync.WaitGroup
	t.Cleanup(done.Wait)
	done.Go(func() {
		for t.Context().Err() == nil {
			stores.Lock()
			time.Sleep(period)
			stores.Unlock()
			time.Sleep(time.Microsecond)
		}
	})
}

// watchInboxes returns the most bytes that a server's inboxes have held since.
func watchInboxes(t *testing.T, s *testcluster.Server) *atomic.Int64 {
	peak, memory := new(atomic.Int64), memoryOf(s)
	go func() {
		for t.Context().Err() == nil {
			peak.Store(max(peak.Load(), memory.Inboxes.Used()))
			time.Sleep(5 * time.Millisecond)
		}
	}()
	return peak
}

// upload sends requests without waiting, like a client's object store. Each must be stored within that one's timeout.
func upload(t *testing.T, c *wire.Conn, subject string, chunks, size int) {
	const timeout = 5 * time.Second
	c.Send("SUB acks 1\r\n")
	c.Sync()
	time.Sleep(100 * time.Millisecond) // until the other servers know of it
	sent, chunk := make(chan time.Time, chunks), wire.PubReply(subject, "acks", strings.Repeat("x", size))
	check(t, c.Raw().SetWriteDeadline(time.Time{}))
	go func() {
		for range chunks {
			sent <- time.Now()
			if _, err := io.WriteString(c.Raw(), chunk); err != nil {
				return // the test has failed
			}
			time.Sleep(time.Duration(size) * 5) // 200 MB a second
		}
	}()
	for n := range chunks {
		ack := c.Next()
		if took := time.Since(<-sent); strings.Contains(ack, "error") || took > timeout {
			t.Fatalf("chunk %d has got %q after %v", n, ack, took)
		}
	}
}

func TestAnUploadThatOutrunsTheStoresIsSlowedDown(t *testing.T) {
	for step := range 3 {
		for _, c := range []struct {
			limit  string // max_buffered_size
			size   int
			period time.Duration
		}{{"12MB", 128 << 10, 100 * time.Millisecond}, {"1MB", 8 << 10, 20 * time.Millisecond}} {
			t.Run(fmt.Sprintf("%d steps from the leader, in %s", step, c.limit), func(t *testing.T) {
				if step == 2 || step == 0 && c.limit == "1MB" {
					testsize.ExtendedOnly(t)
				}
				vnet.Test(t, func(t *testing.T) {
					cluster, locks := startWithFreezingStores(t, "jetstream { max_buffered_size: "+c.limit+" }")
					leader := connect(t, cluster.Servers[0], "app").create("UP", 3, "").Cluster.Leader
					through := append([]*testcluster.Server{cluster.named(leader)}, cluster.except(leader)...)[step]
					for _, lock := range locks {
						slowDown(t, lock, c.period)
					}
					uploader := wire.Ready(t, through.Addr, `"user":"app"`, `"pass":"app"`)
					upload(t, uploader, "UP.chunk", testsize.Pick(32<<20, 1<<30)/c.size, c.size)
				})
			})
		}
	}
}

func TestAFloodIntoASlowStoreStaysOutOfMemoryAndDoesNotHoldALightPublisher(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 1200 // 37 MiB
		s := startPausingSite(t, "4GB")
		slowDown(t, &s.driver.paused, 200*time.Millisecond)
		peak := watchInboxes(t, s.server)
		var publishers sync.WaitGroup
		message := strings.Replace(floodMessage, "slow", "PAUSED", 1)
		flood(t, wire.Ready(t, s.server.Addr).Raw(), message, messages, &publishers)
		time.Sleep(250 * time.Millisecond)
		service := wire.Ready(t, s.server.Addr)
		for range 5 {
			promptly(t, 20*time.Millisecond, "a ping", func() {
				service.Send(message)
				service.Sync()
			})
			time.Sleep(70 * time.Millisecond)
		}
		publishers.Wait()
		s.awaitMessages("PAUSED", messages+5)
		if held := peak.Load(); held > 5<<20 {
			t.Errorf("the inbox has held %d bytes", held)
		}
	})
}

func TestABurstIntoAPausedStoreHoldsItsConnectionOnlyBriefly(t *testing.T) {
	events := map[string]string{
		"plain":    strings.Replace(floodMessage, "slow", "PAUSED", 1),
		"requests": wire.PubReply("PAUSED", "nobody", strings.Repeat("x", 32<<10)),
	}
	for name, event := range events {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				const messages = 640 // 20 MiB
				s := startPausingSite(t, "256MB")
				service := wire.Ready(t, s.server.Addr)
				service.Send(event)
				s.awaitMessages("PAUSED", 1) // progress without a backlog says nothing
				resume := s.pause()
				promptly(t, 500*time.Millisecond, "a ping", func() {
					service.Send(strings.Repeat(event, messages))
					service.Sync()
				})
				resume()
				s.awaitMessages("PAUSED", 1+messages)
			})
		})
	}
}

func TestAPauseHoldsASenderForLongerTheLongerItWasSlowedDown(t *testing.T) {
	for commits, held := range map[int]time.Duration{1: 400 * time.Millisecond, 6: 2 * time.Second} {
		t.Run(fmt.Sprint("after ", commits, " commits"), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				messages := 400 + 300*commits
				s := startPausingSite(t, "32MB") // whose window has 2 MB
				resume := s.pause()
				var publishers sync.WaitGroup
				message := strings.Replace(floodMessage, "slow", "PAUSED", 1)
				flood(t, wire.Ready(t, s.server.Addr).Raw(), message, messages, &publishers)
				for range commits {
					time.Sleep(210 * time.Millisecond)
					resume()
					time.Sleep(time.Microsecond)
					resume = s.pause()
				}
				inboxes := &memoryOf(s.server).Inboxes
				time.Sleep(held - 50*time.Millisecond)
				before := inboxes.Used()
				time.Sleep(200 * time.Millisecond)
				if after := inboxes.Used(); before > 5<<20 || after < 5<<20 {
					t.Errorf("the inbox has %d bytes shortly before %v, and %d after that", before, held, after)
				}
				resume()
				publishers.Wait()
				s.awaitMessages("PAUSED", uint64(messages))
			})
		})
	}
}
