//go:build integration

package jscluster

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wire"
)

// pausingDriver opens file stores that complete neither reads nor writes while the lock is held.
type pausingDriver struct {
	paused wait.RWMutex
	reads  atomic.Int64 // in progress
}

func (*pausingDriver) Describe() storage.Description {
	d := file.Driver{}.Describe()
	d.Name = "pausing"
	return d
}

func (d *pausingDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := freezingDriver{file.Driver{}, &d.paused}.Open(ctx, settings, h)
	return pausingStore{store, d}, opening, err
}

type pausingStore struct {
	storage.Store
	driver *pausingDriver
}

func (s pausingStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	s.driver.reads.Add(1)
	defer s.driver.reads.Add(-1)
	s.driver.paused.RLock()
	defer s.driver.paused.RUnlock()
	return s.Store.Read(ctx, q, f)
}

// pausingSite is a server with the stream PAUSED in a pausing store, and HEALTHY in another.
type pausingSite struct {
	*client
	server *testcluster.Server
	driver pausingDriver
}

func startPausingSite(t *testing.T, memory string) *pausingSite {
	config := fmt.Sprintf(`jetstream { store_dir: %q }, budgets { server_memory: %s }, storage {
		main { driver: file, dir: %q, journal_size: 1MB }, remote { driver: pausing, dir: %q }, default: main
	}`, t.TempDir(), memory, t.TempDir(), t.TempDir())
	s := &pausingSite{server: testcluster.Start(t, testcluster.Options{}).Reserve()}
	s.server.Settings = testcluster.Settings{Standalone: true, Config: config}
	s.server.Drivers = new(testcluster.Drivers())
	s.server.Drivers.Storage = append(s.server.Drivers.Storage, &s.driver)
	s.server.Start()
	s.client = newClient(t, s.server.Connect())
	s.must("STREAM.CREATE.PAUSED", `{"name":"PAUSED","metadata":{"trellis.store":"remote"}}`, nil)
	s.must("STREAM.CREATE.HEALTHY", `{"name":"HEALTHY"}`, nil)
	return s
}

func (s *pausingSite) pause() (resume func()) {
	s.driver.paused.Lock()
	resume = sync.OnceFunc(s.driver.paused.Unlock)
	s.t.Cleanup(resume)
	return resume
}

// pullBesidePausedStore has consumers of PAUSED wait for their store during check, and then expects their messages.
func pullBesidePausedStore(t *testing.T, during func(*pausingSite)) {
	consumers := testsize.PickExtended(t, 40, 400)
	s := startPausingSite(t, "4GB")
	for stream, count := range map[string]int{"PAUSED": consumers, "HEALTHY": 1} {
		_, err := s.nc.Request(stream, []byte("stored"), testcluster.Patience)
		check(t, err)
		for n := range count {
			s.must(fmt.Sprintf("CONSUMER.CREATE.%s.c%d", stream, n),
				fmt.Sprintf(`{"stream_name":%q,"config":{"durable_name":"c%d"}}`, stream, n), nil)
		}
	}
	resume, pulled := s.pause(), s.subscribe("pulled")
	for n := range consumers {
		check(t, s.nc.PublishRequest(fmt.Sprint("$JS.API.CONSUMER.MSG.NEXT.PAUSED.c", n), "pulled", nil))
	}
	time.Sleep(time.Second)
	during(s)
	resume()
	for range consumers {
		if m := s.next(pulled); string(m.Data) != "stored" {
			t.Fatalf("got %q with %v", m.Data, m.Header)
		}
	}
}

func TestConsumersOfAPausedStoreDoNotHoldThoseOfAnother(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		pullBesidePausedStore(t, func(s *pausingSite) {
			m, err := s.nc.Request("$JS.API.CONSUMER.MSG.NEXT.HEALTHY.c0", nil, 100*time.Millisecond)
			if err != nil || string(m.Data) != "stored" {
				t.Errorf("a pull from the healthy store gives %v, %v", m, err)
			}
		})
	})
}

func TestReadsFromAPausedStoreAreBounded(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		pullBesidePausedStore(t, func(s *pausingSite) {
			if n := s.driver.reads.Load(); n == 0 || n > 32 { // each may take more than 1 MiB
				t.Errorf("%d reads are in progress", n)
			}
		})
	})
}

// logAndPublish has one connection send 32 KiB to a stream at an interval, and now and then a core message. It returns
// the longest delay of those.
func logAndPublish(
	t *testing.T, s *testcluster.Server, subject string, messages int, interval time.Duration,
) (longest time.Duration) {
	service, peer := wire.Ready(t, s.Addr).Raw(), wire.Ready(t, s.Addr)
	peer.Send("SUB core 1\r\n")
	peer.Sync()
	line := wire.Pub(subject, strings.Repeat("x", 32<<10))
	for n := range messages {
		_, err := io.WriteString(service, line)
		check(t, err)
		time.Sleep(interval)
		if n%50 == 49 {
			began := time.Now()
			_, err = io.WriteString(service, wire.Pub("core", "response"))
			check(t, err)
			peer.Next()
			longest = max(longest, time.Since(began))
		}
	}
	return longest
}

func TestAConnectionThatLogsToAPausedStoreIsStillRead(t *testing.T) {
	for name, c := range map[string]struct {
		memory          string
		interval, delay time.Duration
	}{
		"4 MB a second in 256 MB": {"256MB", 8 * time.Millisecond, 50 * time.Millisecond},
		"40 MB a second":          {"4GB", 800 * time.Microsecond, 1100 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				messages := testsize.ForRace(1000, 500)
				s := startPausingSite(t, c.memory)
				resume := s.pause()
				if delay := logAndPublish(t, s.server, "PAUSED", messages, c.interval); delay > c.delay {
					t.Errorf("a core message has taken %v", delay)
				}
				resume()
				s.awaitMessages("PAUSED", uint64(messages))
			})
		})
	}
}

func TestAConnectionThatLogsToASlowStreamIsStillRead(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 300
		s := startSlowSite(t, "", "budgets { server_memory: 256MB }")
		s.brake.delay.Store(int64(40 * time.Millisecond))
		if delay := logAndPublish(t, s.Servers[1], "slow", messages, 8*time.Millisecond); delay > 50*time.Millisecond {
			t.Errorf("a core message has taken %v", delay)
		}
		s.awaitStored(func() int64 { return messages })
	})
}

func TestAFloodIntoAPausedStoreStopsAtTheBudget(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		const messages = 400 // twice what the inbox may hold
		s := startPausingSite(t, "32MB")
		resume := s.pause()
		var publishers sync.WaitGroup
		flood(t, wire.Ready(t, s.server.Addr).Raw(), strings.Replace(floodMessage, "slow", "PAUSED", 1), messages,
			&publishers)
		time.Sleep(8 * time.Second)
		if used := memoryOf(s.server).Inboxes.Used(); used > 7<<20 {
			t.Errorf("the inboxes hold %d bytes", used)
		}
		_, err := s.nc.Request("HEALTHY", make([]byte, 100_000), 100*time.Millisecond)
		check(t, err)
		resume()
		publishers.Wait()
		s.awaitMessages("PAUSED", messages)
	})
}
