package netio

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestShortWorkTakesTurnsWithLongWork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots := newWorkSlots(1)
		first := slots.acquire(longWork)
		var order []int
		for i, length := range []workLength{longWork, longWork, longWork, shortWork, shortWork} {
			go func() {
				lease := slots.acquire(length)
				order = append(order, i)
				slots.release(lease)
			}()
			synctest.Wait()
		}
		slots.release(first)
		synctest.Wait()
		if want := []int{3, 0, 4, 1, 2}; !slices.Equal(order, want) {
			t.Errorf("the order is %v, want %v", order, want)
		}
	})
}

func TestNewWorkDoesNotWaitBehindACrowdThatIsInTheMiddleOfItsBatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		slots := newWorkSlots(1)
		var links sync.WaitGroup
		compute := func(items int, each time.Duration) {
			l := &Link{WaitsForSlots: true}
			l.work = work{slots: slots, state: noWork, length: longWork} // its last batch was slow
			for range items {
				l.Work(1)
				time.Sleep(each)
			}
			l.endWork()
		}
		const messageTime = 10 * time.Millisecond
		for range 60 {
			links.Go(func() { compute(4, messageTime) })
		}
		time.Sleep(130 * messageTime) // all have begun
		began := time.Now()
		compute(1, 0)
		if waited := time.Since(began); waited > 2*messageTime {
			t.Errorf("the work has waited for %v", waited)
		}
		links.Wait()
	})
}

func TestOnlyABlockedHolderLosesItsSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const waiters, work = 5, slotTimeout * 3 / 4
		slots, began := newWorkSlots(1), time.Now()
		blocked := slots.acquire(shortWork)
		done := make(chan struct{})
		for range waiters {
			go func() {
				lease := slots.acquire(shortWork)
				time.Sleep(work)
				slots.release(lease)
				done <- struct{}{}
			}()
		}
		<-done
		slots.release(blocked) // which must not free the slot of another
		for range waiters - 1 {
			<-done
		}
		if took, want := time.Since(began), slotTimeout+waiters*work; took != want {
			t.Errorf("the work has taken %v, want %v", took, want)
		}
	})
}
