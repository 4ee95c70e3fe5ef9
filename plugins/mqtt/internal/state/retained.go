package state

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// maxCachedRetained bounds the payloads in an account's index, in bytes, unless the server's memory budget is
	// lower. Other payloads are loaded for each subscription.
	maxCachedRetained = 64 << 20
	// tombstoneAge is the time that other servers have to read the record which clears a message.
	tombstoneAge = time.Minute
	// auditInterval is the least time between two checks for records that were deleted through the JetStream API.
	auditInterval = 5 * time.Second
	// feedStall is the time without progress after which a feed that is behind is replaced.
	feedStall = time.Second
)

// retainedStore is an account's view of the retained stream.
type retainedStore struct {
	account    *account
	restarting semaphore

	mu      sync.Mutex // also guards the feeds
	feed    *retainedFeed
	begun   uint64        // writes of this server
	ended   uint64        // likewise
	changed chan struct{} // closed at the next progress, if a goroutine waits for that
	audited time.Time
	renamed map[string]renamedRecord // by the subject of the record; forgotten when a feed brings a later record
}

// retainedFeed is an index that one ephemeral consumer fills.
type retainedFeed struct {
	store  *retainedStore
	config *api.ConsumerConfig
	tag    uint32
	// created tells the consumer from the one that a restore of its stream puts in its place.
	created time.Time

	index    indexNode
	messages uint64
	cached   int    // bytes
	received uint64 // consumer sequence
	broken   bool   // a delivery was lost
}

func (r *retainedStore) init(a *account) {
	r.account = a
	r.restarting = make(semaphore, 1)
}

func (r *retainedStore) beginWrite() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.begun++
}

func (r *retainedStore) endWrite() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended++
	r.notifyLocked()
}

func (r *retainedStore) notifyLocked() {
	if r.changed != nil {
		close(r.changed)
		r.changed = nil
	}
}

// await waits for a condition, which is checked under the lock. It reports false after a time without any progress.
func (r *retainedStore) await(condition func() bool, timeout time.Duration) bool {
	for {
		r.mu.Lock()
		if condition() {
			r.mu.Unlock()
			return true
		}
		if r.changed == nil {
			r.changed = make(chan struct{})
		}
		changed := r.changed
		r.mu.Unlock()
		if !r.account.manager.wait(changed, timeout) {
			return false
		}
	}
}

// restart replaces the feed old, unless that has been done, and returns the current one.
func (r *retainedStore) restart(old *retainedFeed) (feed *retainedFeed, err error) {
	r.restarting.acquire()
	defer r.restarting.release()
	if r.feed != old {
		return r.feed, nil
	}
	a := r.account
	feed = &retainedFeed{store: r, config: &api.ConsumerConfig{
		Name: retainedStream + "_" + nuid.Next(), FilterSubject: retainedPrefix + ">",
		DeliverSubject: deliverPrefix + nuid.Next(),
		DeliverPolicy:  api.DeliverAll, AckPolicy: api.AckNone,
		InactiveThreshold: 5 * time.Minute, FlowControl: true, IdleHeartbeat: time.Minute,
	}}
	feed.tag, err = a.listen(feed.config.DeliverSubject, "", feed)
	if err != nil {
		return nil, err
	}
	info, err := a.js.CreateConsumer(retainedStream, feed.config)
	if err != nil {
		a.unlisten(feed.tag, feed.config.DeliverSubject, "")
		return nil, err
	}
	feed.created = info.Created
	r.mu.Lock()
	r.feed = feed
	r.audited = a.manager.now()
	if old != nil {
		old.broken = true
		r.notifyLocked()
	}
	r.mu.Unlock()
	if old != nil {
		a.unlisten(old.tag, old.config.DeliverSubject, "")
		go a.js.DeleteConsumer(retainedStream, old.config.Name) // or else it expires
	}
	return feed, nil
}

// currentForClient is current, and creates the stream again if it is missing.
func (r *retainedStore) currentForClient() (feed *retainedFeed, err error) {
	err = r.account.withStreams(func() error {
		feed, err = r.current()
		return err
	})
	return feed, err
}

// current returns a feed that has every record which was stored, or was being stored by this server, before the call.
func (r *retainedStore) current() (*retainedFeed, error) {
	a := r.account
	r.mu.Lock()
	feed, begun := r.feed, r.begun
	r.mu.Unlock()
	r.await(func() bool { return r.ended >= begun }, a.requester.timeout())
	for range 3 {
		if feed.catchUp() && !feed.hasDeleted() {
			return feed, nil
		}
		var err error
		feed, err = r.restart(feed)
		if err != nil {
			return nil, err
		}
	}
	return nil, errTimeout
}

// catchUp waits for the records that the consumer has, and reports false if the feed must be replaced.
func (f *retainedFeed) catchUp() bool {
	r := f.store
	m := r.account.manager
	var previous uint64
	for progressed := m.now(); m.now().Sub(progressed) < feedStall; {
		info, _ := r.account.js.ConsumerInfo(retainedStream, f.config.Name)
		if info == nil || !info.Created.Equal(f.created) {
			return false
		}
		var received uint64
		var broken bool
		// Pending records may be replaced before they are delivered, so the target is read again after a pause.
		if r.await(func() bool {
			received = f.received
			broken = f.broken
			return broken || received >= info.Delivered.Consumer+info.NumPending
		}, retryInterval) {
			return !broken
		}
		if received != previous {
			previous = received
			progressed = m.now()
		}
	}
	return false
}

// hasDeleted reports whether the index has more messages than the stream. A consumer does not announce deletions.
func (f *retainedFeed) hasDeleted() bool {
	r := f.store
	now := r.account.manager.now()
	r.mu.Lock()
	due, before := now.Sub(r.audited) >= auditInterval && f.messages > 0, f.messages
	if due {
		r.audited = now
	}
	r.mu.Unlock()
	if !due {
		return false
	}
	info, err := r.account.js.StreamInfo(retainedStream)
	if err != nil || info.State.Messages >= before {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range f.index.appendMatches(nil, ">") {
		if expired(m.header, r.account.manager.time.WallAt(now)) {
			f.setLocked(m.subject, nil)
			r.forgetRenamedLocked(m.subject, m.seq)
		}
	}
	return info.State.Messages < f.messages
}

func (f *retainedFeed) receive(m *broker.Message) {
	r := f.store
	a := r.account
	info, isDelivery := jsclient.ParseDelivery(m.Reply)
	if !isDelivery { // flow control, or a heartbeat that repeats it
		reply := cmp.Or(string(m.Reply), string(header.Get(m.Header(), "Nats-Consumer-Stalled")))
		if header.HasPrefix([]byte(reply), "$JS.FC.") || header.HasPrefix(m.Reply, "_R_.") { // a client may name others
			b := newBatch()
			b.publish(reply, nil)
			a.requester.send(b)
		}
		return
	}
	name, data := string(bytes.TrimPrefix(m.Subject, []byte(retainedPrefix))), bytes.Clone(m.Payload)
	record, valid := decodeRetained(name, data[:m.HeaderSize], data[m.HeaderSize:])
	record.seq = info.StreamSeq
	if !valid {
		a.warnf("Skipping invalid retained message on %q in account %q", name, a.name)
	} else if record.cleared && string(field(record.header, fieldNode)) == a.manager.node {
		a.manager.wheel.Arm(new(clock.Timer), tombstoneAge, func(time.Time) {
			go a.js.DeleteMessage(retainedStream, info.StreamSeq) // or else after the next start
		})
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	f.broken = f.broken || info.ConsumerSeq != f.received+1
	f.received = info.ConsumerSeq
	r.forgetRenamedLocked(name, info.StreamSeq-1)
	if valid && !record.cleared {
		f.setLocked(name, &record)
	} else {
		f.setLocked(name, nil)
	}
	r.notifyLocked()
}

func (f *retainedFeed) setLocked(name string, m *retainedMessage) {
	if m != nil {
		memory := f.store.account.manager.core.Budgets().Server()
		if int64(f.cached+len(m.payload)) > memory.CacheLimit(maxCachedRetained) {
			m.header = bytes.Clone(m.header)
			m.payload = nil
		}
		f.messages++
		f.cached += len(m.payload)
	}
	if old := f.index.set(name, m); old != nil {
		f.messages--
		f.cached -= len(old.payload)
	}
}

// match returns the messages that a filter matches, oldest first, with their payloads. It leaves out those that skip
// selects.
func (f *retainedFeed) match(filter string, skip func(*retainedMessage) bool) ([]*retainedMessage, error) {
	f.store.mu.Lock()
	list := f.index.appendMatches(nil, filter)
	f.store.mu.Unlock()
	list = slices.DeleteFunc(list, skip)
	slices.SortFunc(list, func(a, b *retainedMessage) int { return cmp.Compare(a.seq, b.seq) })
	loaded := list[:0]
	for _, m := range list {
		if m.payload == nil {
			query := api.MsgGetRequest{LastFor: retainedPrefix + m.subject}
			stored, err := f.store.account.js.Message(retainedStream, query)
			if err != nil {
				return nil, err
			} else if stored == nil {
				continue
			}
			record, valid := decodeRetained(m.subject, stored.Header, stored.Data)
			record.seq = stored.Seq
			m = &record
			if !valid || m.cleared {
				continue
			}
		}
		loaded = append(loaded, m)
	}
	return loaded, nil
}
