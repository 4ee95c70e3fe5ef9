package hostservice

import (
	"fmt"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/footprint"
)

// tableSizes are the numbers of keys of a nearly full map and of a half-empty one.
var tableSizes = []int{800, 1000}

//nolint:paralleltest // it measures the heap
func TestCountersAreChargedWhatTheyUse(t *testing.T) {
	for _, keys := range tableSizes {
		for _, length := range []int{4, maxCounterKey} {
			footprint.Check(t, fmt.Sprint(keys, " keys of length ", length), 2, func(a *budget.Account) (any, error) {
				c := new(counters)
				for n := range keys {
					_, err := c.of("A", a).increment(fmt.Sprintf("%0*d", length, n), 1, time.Hour, time.Now())
					if err != nil {
						return nil, err
					}
				}
				return c, nil
			})
		}
	}
}

// loadedFeed returns a feed that has received so many values of one size.
func loadedFeed(payer *budget.Account, keys, size int) (*feed, error) {
	set := new(bucketSet)
	set.highest.Store(1 << 20)
	f := &feed{
		watcher: &watcher{set: set, copy: &bucketCopy{now: time.Now}}, info: new(api.StreamInfo),
		table: &table{entries: make(map[string]entry), lease: payer.NewLease()},
	}
	for n := 1; n <= keys; n++ {
		err := f.apply(&broker.Message{
			Subject: fmt.Append(nil, "$KV.B.", n), Reply: fmt.Appendf(nil, "$JS.ACK.KV_B.C.1.%d.%[1]d.1.0", n),
			Payload: make([]byte, size),
		})
		if err != nil {
			return nil, err
		}
	}
	return f, nil
}

//nolint:paralleltest // it measures the heap
func TestCopiesOfBucketsAreChargedWhatTheyUse(t *testing.T) {
	for _, keys := range tableSizes {
		for _, size := range []int{1, 500} {
			footprint.Check(t, fmt.Sprint(keys, " values of size ", size), 2, func(a *budget.Account) (any, error) {
				return loadedFeed(a, keys, size)
			})
		}
	}
}

func TestPurgedKeysOfABucketAreNoLongerCharged(t *testing.T) {
	t.Parallel()
	const keys = 10
	var budgets budget.Table
	f, err := loadedFeed(budgets.Of("A"), keys, 50_000)
	if err != nil {
		t.Fatal(err)
	}
	err = f.compareWith(&api.StreamInfo{State: api.StreamState{FirstSeq: keys + 1, LastSeq: keys}})
	if left := budgets.Usage()["A"].Memory; err != nil || left != 0 {
		t.Errorf("%d bytes stay charged: %v", left, err)
	}
}
