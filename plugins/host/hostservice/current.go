package hostservice

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
)

const (
	// confirmInterval is the time between two attempts to confirm that a copy for authenticators is current.
	confirmInterval = time.Second
	// maxCopyAge is how long such a copy answers after the last moment at which it is known to have been current.
	maxCopyAge = 5 * time.Second
)

// ErrNoBucket is the error of an authenticator's look-up in a bucket that JetStream says does not exist.
var ErrNoBucket = fmt.Errorf("%w: the bucket does not exist", host.ErrNotReady)

var errOutOfDate = fmt.Errorf("%w: the server's copy of the bucket is out of date", host.ErrNotReady)

var errHasOrigin = fmt.Errorf("%w: the bucket is a mirror or has sources, and may keep removed keys; grant its origin",
	host.ErrNotReady)

// reporter reports the changes of one copy for authenticators. The copy's lock guards it.
type reporter struct {
	log             *changeLog
	account, bucket string
	expiry          *time.Timer // fires when the table gets out of date; nil before the first one
}

func (r *reporter) keyChanged(key string) { r.log.add(idOf(r.account, r.bucket, key)) }

func (r *reporter) allChanged() { r.keyChanged(anyKey) }

// replace reports what changes for look-ups if the copy gets another table or error.
func (r *reporter) replace(c *bucketCopy, next *table, err error) {
	switch old := c.table; {
	case old == nil && next == nil:
		if errors.Is(c.err, ErrNoBucket) != errors.Is(err, ErrNoBucket) {
			r.allChanged()
		}
	case old == nil || next == nil || !old.isCurrent() || !next.isCurrent():
		r.allChanged()
	default:
		r.compare(old, next)
	}
	if next != nil {
		next.changed = r.keyChanged
	}
	r.watchExpiry(next)
}

func (r *reporter) compare(old, next *table) {
	for key := range old.entries {
		if _, kept := next.entries[key]; !kept {
			r.keyChanged(key)
		}
	}
	for key, is := range next.entries {
		was, existed := old.entries[key]
		if !existed || was.seq != is.seq || was.expires != is.expires || !bytes.Equal(was.value, is.value) {
			r.keyChanged(key)
		}
	}
}

// watchExpiry reports a change of all keys when t, which may be nil, gets out of date.
func (r *reporter) watchExpiry(t *table) {
	if r.expiry != nil {
		r.expiry.Stop()
	}
	if t != nil && t.isCurrent() {
		r.expiry = time.AfterFunc(maxCopyAge-time.Since(t.confirmed), r.allChanged)
	}
}

func (t *table) isCurrent() bool { return time.Since(t.confirmed) < maxCopyAge }

// confirm notes that the table has everything that the bucket had at a time.
func (c *bucketCopy) confirm(asOf time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.table
	if !asOf.After(t.confirmed) {
		return
	}
	wasCurrent := t.isCurrent()
	t.confirmed = asOf
	if !wasCurrent && t.isCurrent() {
		c.reporter.allChanged()
	}
	c.reporter.watchExpiry(t)
}

// checkpoint says that a table is current as of a time, once its feed has had that many deliveries.
type checkpoint struct {
	asOf       time.Time
	deliveries uint64
	lastSeq    uint64 // of the stream at that time
	lookups    uint64 // the latest one that had begun by then; see catchUp
}

// confirm asks the stream's leader how far the feed must get. Heartbeats would prove too little: they also come from
// a consumer that cannot read its store, and from a leader that has lost its majority.
func (f *feed) confirm() error {
	if !f.live {
		return nil
	}
	asked, lookups := time.Now(), f.copy.catchUp.latest()
	info, err := f.client.StreamInfo(f.stream)
	if err == nil {
		err = f.compareWith(info)
	}
	if err != nil {
		return err
	}
	if hasOrigin(info) {
		return errChanged
	}
	next := &checkpoint{asOf: asked, lastSeq: info.State.LastSeq, lookups: lookups}
	replicated := info.Cluster != nil && info.Cluster.Group != nil
	if replicated || next.lastSeq > f.complete { // the rest is on its way, or has been removed
		next.deliveries, err = f.dueDeliveries()
		if err != nil {
			return err
		}
	}
	if f.awaited == nil || next.deliveries <= f.awaited.deliveries {
		f.awaited = next
	}
	return nil
}

// dueDeliveries returns the number of deliveries after which the feed has all that the stream has now.
func (f *feed) dueDeliveries() (uint64, error) {
	// Unlike a request for information, creating a consumer that exists waits until a majority confirms the leader.
	consumer, err := f.client.CreateConsumer(f.stream, f.config)
	if err != nil {
		return 0, err
	}
	if !consumer.Created.Equal(f.created) {
		return 0, errGap
	}
	return consumer.Delivered.Consumer + consumer.NumPending, nil
}

// passCheckpoint confirms the copy if the feed has reached the awaited checkpoint.
func (f *feed) passCheckpoint() {
	if c := f.awaited; c != nil && f.received >= c.deliveries {
		f.awaited = nil
		f.complete = max(f.complete, c.lastSeq)
		f.copy.confirm(c.asOf)
		f.copy.catchUp.update(c.lookups, false)
	}
}

// hasOrigin reports whether a stream copies others. Nothing shows whether it is current: it keeps the keys that its
// origin has lost by a purge, by expiry or by being created again.
func hasOrigin(info *api.StreamInfo) bool {
	return info.Config.Mirror != nil || len(info.Config.Sources) > 0
}

// wantedConfirmations returns the channel on which look-ups ask for a confirmation, or nil if none can begin now.
func (f *feed) wantedConfirmations() <-chan struct{} {
	if f.copy.catchUp == nil || !f.live || f.awaited != nil {
		return nil
	}
	return f.copy.catchUp.wanted
}
