package replypath_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/replypath"
)

func TestPrefixNamesClusterAndServer(t *testing.T) {
	t.Parallel()
	prefix := replypath.Prefix("east", "id")
	if len(prefix) != replypath.PrefixLen || replypath.HasPrefix(prefix) || !replypath.HasPrefix(append(prefix, 'x')) {
		t.Errorf("%q must be a prefix if, and only if, a subject follows", prefix)
	}
	cluster, server := replypath.ClusterHash(prefix), replypath.ServerHash(prefix)
	if string(cluster) != replypath.Hash("east") || string(server) != replypath.Hash("id") {
		t.Errorf("%q has the hashes %q and %q", prefix, cluster, server)
	}
}

type cache struct{ invalidations atomic.Int64 }

func (c *cache) InvalidateSubject(string) { c.invalidations.Add(1) }

func TestPathLastsUntilItsLatestExpiry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timers := timing.New(clock.System())
		defer timers.Close()
		var table replypath.Table
		var matches cache
		table.Init(timers, &matches)
		check := func(wantFound bool, wantInvalidations int64) {
			t.Helper()
			synctest.Wait()
			_, found := table.Find([]byte("inbox"))
			if got := matches.invalidations.Load(); found != wantFound || got != wantInvalidations {
				t.Fatalf("found %v after %d invalidations", found, got)
			}
		}
		remember := func(via any) {
			table.Remember([]byte("inbox"), replypath.Path{Via: via, Expiry: time.Now().Add(time.Second).UnixNano()})
		}
		check(false, 0)
		remember(nil)
		time.Sleep(900 * time.Millisecond)
		remember(nil)
		time.Sleep(900 * time.Millisecond)
		check(true, 1)
		remember("hub")
		check(true, 2)
		time.Sleep(2 * time.Second)
		check(false, 3)
		remember(nil) // an emptied table must sweep again
		time.Sleep(2 * time.Second)
		check(false, 5)
	})
}

func TestSubscriptionIsRecentForOneWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		timers := timing.New(clock.System())
		defer timers.Close()
		var recent replypath.Recent
		recent.Init(timers)
		recent.Add("early.*")
		time.Sleep(replypath.Window / 2)
		recent.Add("late.*")
		for _, want := range [][2]bool{{true, true}, {false, true}, {false, false}} {
			got := [2]bool{recent.Matches([]byte("early.x")), recent.Matches([]byte("late.x"))}
			if got != want || recent.Matches([]byte("other")) {
				t.Errorf("got %v, want %v", got, want)
			}
			time.Sleep(replypath.Window * 3 / 4)
		}
	})
}
