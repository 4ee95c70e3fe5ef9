package pagecache

import (
	"math/rand/v2"
	"sync"
	"testing"
)

func TestPagesInUseOutliveTheOthers(t *testing.T) {
	t.Parallel()
	c := New(30)
	var slots [10]Slot[int]
	for i := range slots {
		slots[i].Put(c, &i, 10)
		if slots[0].Get() == nil {
			t.Fatalf("the page in use was evicted for page %d", i)
		}
	}
	if want := (Stats{Limit: 30, Bytes: 30, Pages: 3, Loads: 10, Evictions: 7}); c.Stats() != want {
		t.Errorf("%+v, want %+v", c.Stats(), want)
	}
	c.SetLimit(5)
	if got := c.Stats(); got.Bytes != 0 || slots[0].Get() != nil {
		t.Errorf("%+v after the limit was lowered", got)
	}
	slots[1].Put(c, new(int), 10)
	if slots[1].Get() == nil {
		t.Error("a page larger than the limit cannot be used")
	}
}

func TestConcurrentOwnersStayWithinTheLimit(t *testing.T) {
	t.Parallel()
	c := New(100)
	var slots [50]Slot[int]
	var owners sync.WaitGroup
	for seed := range uint64(4) {
		owners.Go(func() {
			random := rand.New(rand.NewPCG(seed, 1))
			for range 5000 {
				i := random.IntN(len(slots))
				switch page := slots[i].Get(); {
				case page == nil:
					slots[i].Put(c, &i, 1+random.IntN(20))
				case *page != i || c.Stats().Bytes > 100:
					t.Errorf("slot %d has page %d, with %+v", i, *page, c.Stats())
				case random.IntN(4) == 0:
					slots[i].Drop(c)
				}
			}
		})
	}
	owners.Wait()
	for i := range slots {
		slots[i].Drop(c)
	}
	if got := c.Stats(); got.Bytes != 0 || got.Pages != 0 {
		t.Errorf("%+v after all pages were dropped", got)
	}
}
