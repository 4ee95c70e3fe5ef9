package meta

import (
	"fmt"
	"maps"
	"reflect"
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

// accountant reports the usage of one server, and keeps the sums that it is told.
type accountant struct {
	mu      sync.Mutex
	own     []Usage
	remote  map[string][]Usage
	updates int
}

func newAccountant(s *testServer, own ...Usage) *accountant {
	a := &accountant{own: own, remote: make(map[string][]Usage)}
	s.ReportUsage(a.collect, a.receive)
	return a
}

func (a *accountant) set(own ...Usage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.own = own
}

// collect changes the order each time, as the iteration of a map does.
func (a *accountant) collect() []Usage {
	a.mu.Lock()
	defer a.mu.Unlock()
	slices.Reverse(a.own)
	return slices.Clone(a.own)
}

func (a *accountant) receive(account string, usage []Usage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.updates++
	a.remote[account] = usage
	if usage == nil {
		delete(a.remote, account)
	}
}

func (a *accountant) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.updates
}

// knows returns a condition: the other servers hold exactly this.
func (a *accountant) knows(want ...Usage) func() bool {
	return func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		got := slices.Concat(slices.Collect(maps.Values(a.remote))...)
		slices.SortFunc(got, func(a, b Usage) int { return strings.Compare(a.Account+a.Tier, b.Account+b.Tier) })
		return slices.Equal(got, want)
	}
}

func TestEachServerKnowsTheSumsOfTheOthersUsage(t *testing.T) {
	inFoundedCluster(t, "abc", func(t *testing.T, c *testCluster) {
		times := func(n int64, account, tier string) Usage {
			return Usage{account, tier, n, 2 * n, 3 * n, 4 * n, 5 * n}
		}
		a := newAccountant(c.servers["a"], times(100, "A", "R1"))
		b := newAccountant(c.servers["b"], times(1, "A", "R1"), times(2, "A", "R3"), times(3, "B", ""))
		third := newAccountant(c.servers["c"], times(10, "A", "R1"))
		c.within(2*statusInterval, "the sums", a.knows(times(11, "A", "R1"), times(2, "A", "R3"), times(3, "B", "")))
		c.soon("the sums", b.knows(times(110, "A", "R1")))
		before := a.count()
		pass(3 * statusInterval)
		if n := a.count() - before; n > 0 {
			t.Errorf("%d updates while nothing has changed", n)
		}

		b.set(times(5, "A", "R1"), times(1, "C", ""))
		c.servers["b"].RefreshUsage()
		c.soon("the refreshed sums", a.knows(times(15, "A", "R1"), times(1, "C", "")))
		before = a.count()
		third.set(times(10, "A", "R1"), Usage{Account: "A", Tier: "R9"})
		pass(2 * statusInterval)
		third.set(times(10, "A", "R1"))
		pass(2 * statusInterval)
		if n := a.count() - before; n != 2 {
			t.Errorf("%d updates for two changes of one account", n)
		}
		want := []Room{{1000, 800}, {1000, 988}, {1000, 980}}
		if got := c.servers["a"].Room(new(Spec)); !reflect.DeepEqual(got, want) {
			t.Errorf("the servers have room for %v, want %v", got, want)
		}
		a = newAccountant(c.servers["a"])
		c.soon("the sums for a new receiver", a.knows(times(15, "A", "R1"), times(1, "C", "")))

		c.restart("a")
		a = newAccountant(c.servers["a"])
		c.awaitMembers()
		c.soon("the sums after a restart", a.knows(times(15, "A", "R1"), times(1, "C", "")))
		c.stop("c")
		c.awaitMembers()
		c.soon("the sums with an offline server", a.knows(times(15, "A", "R1"), times(1, "C", "")))
		c.check(c.servers["a"].RemoveServer(t.Context(), "c"))
		c.soon("the sums without a removed server", a.knows(times(5, "A", "R1"), times(1, "C", "")))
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
