package replica_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// expectMarks drains and acknowledges the leader's consumer of the marked messages.
func (c *cluster) expectMarks(want string, wantErr error) {
	c.t.Helper()
	s := c.leader()
	consumer := s.stream().Consumer("marks")
	if consumer == nil {
		consumer = s.addConsumer("marks", engine.ConsumerSettings{Filters: []string{"marked"}})
	}
	var got []uint64
	var err error
	for page := (engine.Page{More: true}); page.More && err == nil; {
		err = consumer.Fetch(c.t.Context(), 10, &page)
		for _, d := range page.Deliveries {
			got = append(got, d.Seq)
			c.check(s.acknowledge(consumer, &d))
		}
	}
	if fmt.Sprint(got) != want || !errors.Is(err, wantErr) {
		c.t.Fatalf("the consumer got %v and %v, want %s and %v", got, err, want, wantErr)
	}
}

// stopLastGoodCopy stops a follower, and damages the second message on the other servers.
func (c *cluster) stopLastGoodCopy() (name string) {
	name = c.follower().name
	c.crash(name, faulty.LoseNothing())
	for _, s := range c.running() {
		c.damage(s.name, mark(1))
	}
	return name
}

func TestConsumerWaitsForTheServerWithTheLastGoodCopy(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		c.settleMarks()
		good := c.stopLastGoodCopy()
		c.expectMarks("[1]", engine.ErrUnavailable)
		time.Sleep(time.Minute)
		c.expectMarks("[]", engine.ErrUnavailable)
		text := fmt.Sprint(c.leader().stream().Warnings())
		if !strings.Contains(text, "server "+good+" is offline") || strings.Contains(text, "--accept-loss") {
			t.Errorf("the leader warns: %s", text)
		}
		c.start(good)
		c.await("the repair", func() bool { return c.leader().stream().Unavailable() == nil })
		c.expectMarks("[2 13]", nil)
	})
}

func TestDeclaredMessageIsDeliveredWhenItsServerReturns(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		good := c.stopLastGoodCopy()
		_, err := c.leader().stream().DeclareLost(t.Context(), engine.Declaration{Apply: true})
		c.check(err)
		c.expectMarks("[1 13]", nil)
		others := c.runningNames()
		c.crash(others, faulty.LoseNothing())
		c.start(others)
		c.expectMarks("[]", nil)
		c.start(good)
		time.Sleep(time.Minute)
		c.expectMarks("[2]", nil)
		c.expectContents(want)
	})
}

func TestMessageThatIsDamagedEverywhereIsDeliveredOnceACopyIsRestored(t *testing.T) {
	for _, restarted := range []string{"", "b", "abc"} {
		t.Run("restart "+restarted, func(t *testing.T) {
			inCluster(t, "abc", func(t *testing.T, c *cluster) {
				want := c.settleMarks()
				places := findOnDisk(c.disks["c"], mark(1))
				for _, s := range c.running() {
					c.damage(s.name, mark(1))
				}
				c.crash(restarted, faulty.LoseNothing())
				c.start(restarted)
				time.Sleep(time.Minute)
				c.expectMarks("[1 13]", nil)
				time.Sleep(time.Minute)
				c.crash("c", faulty.LoseNothing())
				for file, offsets := range places {
					for _, offset := range offsets {
						c.check(c.disks["c"].Flip(file, offset, 1))
					}
				}
				c.start("c")
				time.Sleep(time.Minute)
				c.expectMarks("[2]", nil)
				c.expectContents(want)
			})
		})
	}
}

func TestOnlyCopyWithADamagedMessageGetsReplicas(t *testing.T) {
	for _, restarted := range []string{"", "a"} {
		t.Run("restart "+restarted, func(t *testing.T) {
			inCluster(t, "a", func(t *testing.T, c *cluster) {
				c.logBytes = 16 << 10
				c.start("a")
				seq := c.settle(mark(0))
				want := c.leader().contents()
				delete(want, seq)
				c.damage("a", mark(0))
				c.crash(restarted, faulty.LoseNothing())
				c.start(restarted)
				c.setMembers("abc")
				c.start("bc")
				c.expectContents(want)
				if lost := c.server("b").stream().Lost().Ranges; len(lost) != 1 || lost[0].First != seq {
					t.Errorf("a new replica reports the losses %v", lost)
				}
			})
		})
	}
}

// flakyStores fail the first read of a message, and count the messages that are written past replication.
type flakyStores struct {
	engine.Stores
	failed   atomic.Bool
	appended atomic.Int64
}

func (f *flakyStores) Open(ctx context.Context, name string) (engine.Session, error) {
	session, err := f.Stores.Open(ctx, name)
	session.Store = flakyStore{session.Store, f}
	return session, err
}

type flakyStore struct {
	storage.Store
	*flakyStores
}

func (s flakyStore) Read(ctx context.Context, q *storage.Query, f *storage.Frame) error {
	err := s.Store.Read(ctx, q, f)
	if q.Log != messageLog || len(f.Records) == 0 || s.failed.Load() {
		return err
	}
	s.failed.Store(true)
	return storage.ErrRemote
}

func (s flakyStore) Submit(b *storage.Batch, done func(error)) error {
	n := 0
	for _, op := range b.Ops {
		if op.Log == messageLog {
			n += len(op.Records)
		}
	}
	err := s.Store.Submit(b, done)
	if err == nil {
		s.appended.Add(int64(n))
	}
	return err
}

func TestFailedDownloadDiscardsNoPartOfACatchUp(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *cluster) {
		want := c.settleMarks()
		var flaky flakyStores
		c.wrapStores = func(stores engine.Stores) engine.Stores {
			flaky.Stores = stores
			return &flaky
		}
		c.setMembers("abcd")
		c.start("d")
		c.expectContents(want)
		if n := flaky.appended.Load(); int(n) != len(want) || c.Count("Failed to catch up") == 0 {
			t.Errorf("%d messages were written to copy %d, in %d failed attempts",
				n, len(want), c.Count("Failed to catch"))
		}
	})
}
