package meta

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestServersLearnOfEachOthersChangesAndOutages(t *testing.T) {
	inCluster(t, "abc", func(t *testing.T, c *testCluster) {
		var lostRemotes atomic.Pointer[[]string]
		lostRemotes.Store(new([]string))
		c.configure = func(server string, o *Options) {
			if server == "c" {
				o.Disconnected = func() []string { return *lostRemotes.Load() }
			}
		}
		c.start("abc")
		c.awaitMembers()
		b := c.servers["b"]
		var calls atomic.Int64
		cancel := b.Observe(func() { calls.Add(1) })
		pass(3 * time.Second)
		c.assigned(b.Create(t.Context(), stream("S", 1), ""))
		pass(10 * time.Millisecond)
		if n := calls.Load(); n != 1 {
			t.Errorf("%d calls while no server has changed", n)
		}

		c.servers["c"].UpdateSelf(func(s *ServerInfo) {
			s.Tags = []string{"ssd"}
			s.SharedStores = []string{} // its record has nil
		})
		c.soon("the tag", func() bool { return b.Servers()[2].hasTag("ssd") && calls.Load() > 1 })
		c.soon("c being current again", c.servers["c"].Current)

		lostRemotes.Store(&[]string{"A"})
		c.within(2*statusInterval, "the lost remote", func() bool { return b.Disconnected("c", "A") })
		if b.Disconnected("c", "B") || b.Disconnected("a", "A") || b.Disconnected("nobody", "A") {
			t.Error("another account or server counts as disconnected")
		}

		cancel()
		before, stopped := calls.Load(), time.Now()
		c.stop("c")
		c.soon("the outage", func() bool { return b.online() == "ab" })
		pass(5 * time.Second)
		if seen := b.Servers()[2].LastSeen; seen.Sub(stopped).Abs() > time.Second || b.Disconnected("c", "A") {
			t.Errorf("c was last seen at %v, and has stopped at %v", seen, stopped)
		}
		if others, unanswered := b.Others(); !slices.Equal(others, letters("ac")) || unanswered != 1 {
			t.Errorf("b knows of %v and %d routes", others, unanswered)
		}
		c.start("c")
		c.awaitMembers()
		if seen := b.Servers()[2].LastSeen; !seen.IsZero() || calls.Load() != before {
			t.Errorf("c was last seen at %v; %d calls after the cancellation", seen, calls.Load()-before)
		}
	})
}

func TestServerIsNotCurrentUntilItsChangeIsRecorded(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.servers["b"]
		c.routes.SetDelay("b", 100*time.Millisecond)
		b.UpdateSelf(func(s *ServerInfo) { s.Stores = map[string]LocalStore{"lite": {Incarnation: 2}} })
		c.soon("the end of being current", func() bool { return !b.Current() })
		c.within(time.Second, "the record", b.Current)
	})
}

func TestServersRememberTheLatestKeysOfTheOthers(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		a, b := c.servers["a"], c.servers["b"]
		if heard := a.HeardKeys(); !slices.Equal(heard, []string{b.Key()}) || b.Key() == "" || b.Key() == a.Key() {
			t.Errorf("a has %q and has heard %q, and b has %q", a.Key(), heard, b.Key())
		}
		for _, key := range letters("123445") {
			b.SetKey(key)
			c.soon("the key", func() bool { return slices.Contains(a.HeardKeys(), key) })
		}
		if heard := sorted(a.HeardKeys()); heard != "2 3 4 5" || b.Key() != "5" {
			t.Errorf("a has heard %q, and b has %q", heard, b.Key())
		}
	})
}

// changes collects what a watcher is told.
type changes struct {
	mu   sync.Mutex
	seen []string
}

func (w *changes) add(a *Assignment) {
	w.mu.Lock()
	defer w.mu.Unlock()
	text := a.Name + string(a.Config)
	if a.Deleted {
		text += fmt.Sprintf(" deleted from %v", slices.Sorted(maps.Keys(a.Obsolete)))
	}
	w.seen = append(w.seen, text)
}

// take returns the changes since its last call.
func (w *changes) take() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := strings.Join(w.seen, ", ")
	w.seen = nil
	return seen
}

func TestWatcherGetsTheLatestOfEachStreamInTheOrderOfRevisions(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		ctx, b := t.Context(), c.servers["b"]
		ids := make(map[string]ID)
		for _, name := range letters("ZYXWV") {
			ids[name] = c.assigned(b.Create(ctx, stream(name, 1, "b"), "")).ID
		}
		update := func(name, config string) {
			spec := stream(name, 1, "b")
			spec.Config = []byte(config)
			c.assigned(b.Update(ctx, ids[name], spec, ""))
		}
		var told changes
		cancel := b.Watch(func(a *Assignment) {
			told.add(a)
			time.Sleep(time.Second)
		})
		expect := func(want string) {
			t.Helper()
			pass(6 * time.Second)
			if got := told.take(); got != want {
				t.Errorf("the watcher got %q, want %q", got, want)
			}
		}
		expect("Z, Y, X, W, V")
		for i, name := range letters("VXWX") {
			update(name, fmt.Sprint(i))
		}
		expect("V0, W2, X3")

		b.Release(ids["Z"]) // it is not obsolete
		b.Release(ID{1})
		c.assigned(b.Delete(ctx, ids["Z"]))
		expect("Z deleted from [b]")
		c.stop("a")
		c.within(5*time.Second, "the loss of the leader", func() bool { return !b.Current() })
		c.start("a")
		c.awaitMembers()
		expect("Z deleted from [b]") // only a current server may act on it
		b.Release(ids["Z"])
		c.soon("the release", func() bool { return b.Get(ids["Z"]) == nil })
		expect("Z deleted from []")

		for i, name := range letters("YXW") {
			update(name, fmt.Sprint(i))
		}
		pass(time.Second)
		began := time.Now()
		cancel()
		if time.Since(began) == 0 {
			t.Error("the cancellation has not waited for the call in progress")
		}
		update("V", "later")
		expect("Y0, X1")
	})
}

func TestReleaseIsReportedWhenThereIsALeaderAgain(t *testing.T) {
	inFoundedCluster(t, "ab", func(t *testing.T, c *testCluster) {
		b := c.servers["b"]
		id := c.assigned(b.Create(t.Context(), stream("S", 1, "b"), "")).ID
		c.assigned(b.Delete(t.Context(), id))
		c.stop("a")
		b.Release(id)
		pass(5 * time.Second)
		c.start("a")
		c.awaitMembers()
		c.soon("the release", func() bool { return c.servers["a"].Get(id) == nil })
		if !b.Disowns(id) {
			t.Error("the deletion is forgotten")
		}
		b.Release(c.assigned(b.Create(t.Context(), stream("KEPT", 1, "b"), "")).ID) // it is not obsolete
		before := b.Status().LastIndex
		pass(2 * repairInterval)
		if n := b.Status().LastIndex - before; n > 0 {
			t.Errorf("an idle cluster has written %d entries", n)
		}
	})
}
