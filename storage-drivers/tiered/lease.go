package tiered

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

const (
	// leaseTime is for how long a copy that has stopped keeps the original from deleting objects.
	leaseTime = 24 * time.Hour
	// maxLeaseBytes bounds the list of leases, which then holds at least 250.
	maxLeaseBytes = 64 << 10
)

// lessee is the worker's state of its leases on the prefixes of other stores.
type lessee struct {
	leased   set[string] // the prefixes whose lists may name this store
	leaseDue time.Time   // when to check the lists again
}

// leaseKey returns the key of the list of leases on a prefix. It is beside the prefix, where only the owner writes.
func leaseKey(prefix string) string { return strings.TrimSuffix(prefix, "/") + ".leases" }

func (w *worker) readLeases(ctx context.Context, prefix string) (format.Leases, error) {
	text := make([]byte, maxLeaseBytes)
	n, err := w.bucket.get(ctx, leaseKey(prefix), 0, text)
	switch {
	case errors.Is(err, object.ErrNotFound):
	case err != nil:
		return nil, err
	case len(format.ParseLeases(text[:n], 0)) == 0: // an empty list is deleted, never written
		return nil, fmt.Errorf("the object %s lists no leases; delete it if the store has no copy", leaseKey(prefix))
	}
	return format.ParseLeases(text[:n], time.Now().Unix()), nil
}

// borrowedPrefixes returns the store's own prefix, and the others under which it has objects that may exist.
func (s *store) borrowedPrefixes() (own string, borrowed set[string]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	own = s.inventory.head.Prefix
	borrowed = set[string]{}
	for _, o := range s.inventory.objects {
		if o.Prefix != own && !o.missing {
			borrowed[o.Prefix] = true
		}
	}
	return own, borrowed
}

// maintainLeases takes, renews and ends the store's leases. Two copies can overwrite each other's entry in a list, so
// each checks it again from time to time. A failure must not hold up the copying, and the bucket reports it.
func (w *worker) maintainLeases(ctx context.Context) {
	if time.Now().Before(w.leaseDue) {
		return
	}
	w.leaseDue = time.Now().Add(probeTicks * w.tick)
	own, borrowed := w.borrowedPrefixes()
	maps.Copy(w.leased, borrowed)
	for prefix := range w.leased {
		err := w.updateLease(ctx, prefix, own, borrowed[prefix])
		if err != nil {
			w.leaseDue = time.Now().Add(maxBackoffTicks * w.tick)
		} else if !borrowed[prefix] {
			delete(w.leased, prefix)
		}
	}
}

// updateLease adds a holder to the list of leases on a prefix, or removes it.
func (w *worker) updateLease(ctx context.Context, prefix, holder string, wanted bool) error {
	leases, err := w.readLeases(ctx, prefix)
	if err != nil {
		return err
	}
	switch {
	case !wanted:
		delete(leases, holder)
	case time.Until(time.Unix(leases[holder], 0)) < leaseTime-time.Hour:
		leases[holder] = time.Now().Add(leaseTime).Unix()
	default:
		return nil
	}
	if len(leases) == 0 {
		return w.bucket.delete(ctx, leaseKey(prefix))
	}
	return w.bucket.put(ctx, leaseKey(prefix), leases.Encode())
}

// withoutLeased returns the garbage that may be collected. While a copy holds a lease, the store retains its own.
func (w *worker) withoutLeased(ctx context.Context, garbage []*remoteObject, own string) ([]*remoteObject, error) {
	var foreign []*remoteObject
	for _, o := range garbage {
		if o.Prefix != own {
			foreign = append(foreign, o)
		}
	}
	if len(foreign) == len(garbage) {
		return garbage, nil
	}
	leases, err := w.readLeases(ctx, own)
	if err != nil {
		return nil, err
	}
	if len(leases) == 0 {
		return garbage, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range garbage {
		o.retainUntil = time.Now().Add(maxBackoffTicks * w.tick)
	}
	return foreign, nil
}
