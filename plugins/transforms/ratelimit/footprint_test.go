package ratelimit

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/footprint"
)

// fill returns a limiter that has seen so many subjects of one length.
// reserved pays in advance, and lease for each key.
func fill(t *testing.T, keys, length int, reserved, lease *budget.Lease) (any, error) {
	config := fmt.Sprintf(`{"per": "subject", "rate": 2, "interval": "1h", "max_keys": %d}`, keys)
	settings, err := conformance.Settings(t, table, config)
	if err != nil {
		return nil, err
	}
	err = Driver{}.Reserve(t.Context(), settings.Written(), reserved)
	if err != nil {
		return nil, err
	}
	l, err := Driver{}.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		return nil, err
	}
	l.(*limiter).buckets.lease = lease
	var batch transform.Batch
	for n := range keys {
		batch.Messages = append(batch.Messages, transform.Message{Subject: fmt.Appendf(nil, "%0*d", length, n)})
	}
	return l, l.Transform(t.Context(), &batch, new(transform.Answer))
}

//nolint:paralleltest // it measures the heap
func TestKeysAreChargedWhatTheyUse(t *testing.T) {
	for _, keys := range []int{800, 1000} { // before and after the map grows
		for _, length := range []int{4, maxKeySize - 1, 2 * maxKeySize} {
			footprint.Check(t, fmt.Sprint(keys, " keys of length ", length), 2, func(a *budget.Account) (any, error) {
				return fill(t, keys, length, nil, a.NewLease())
			})
		}
		footprint.Check(t, fmt.Sprint(keys, " reserved keys"), 2, func(a *budget.Account) (any, error) {
			return fill(t, keys, maxKeySize-1, a.NewLease(), nil) // the reservation is for the longest
		})
	}
}
