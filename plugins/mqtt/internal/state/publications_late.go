package state

import (
	"bytes"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// A retained publication describes a state, such as that of a device, and no transform will send it again. So the
// server stores the latest one of each subject after an outage, unless another has stored a later one meanwhile.

// maxLateRetained is the most bytes that wait in one account.
const maxLateRetained = 32 << 20

// lateRetained has the retained publications that an outage has kept from their stream. It is safe for concurrent use.
type lateRetained struct {
	mu        sync.Mutex
	bySubject map[string]*latePublication // a goroutine runs while it has any
	bytes     int
}

type latePublication struct {
	block, payload []byte
	published      time.Time
}

func (p *latePublication) size() int {
	const overhead = 256
	return overhead + len(p.block) + len(p.payload)
}

func (l *lateRetained) isEmpty() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.bySubject) == 0
}

// postponeRetained keeps a request for later, and reports whether there is room for it.
func (a *account) postponeRetained(r *storeRequest, published time.Time) bool {
	l, name := &a.lateRetained, string(r.message.Subject)
	p := &latePublication{r.block, bytes.Clone(r.message.Payload), published}
	l.mu.Lock()
	defer l.mu.Unlock()
	growth := p.size()
	if old := l.bySubject[name]; old != nil {
		growth -= old.size()
	}
	if l.bytes+growth > maxLateRetained {
		return false
	}
	if len(l.bySubject) == 0 {
		go a.storeLateRetained()
	}
	put(&l.bySubject, name, p)
	l.bytes += growth
	return true
}

// done removes a publication, unless a later one has replaced it. It reports whether none is left.
func (l *lateRetained) done(name string, p *latePublication) (isEmpty bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.bySubject[name] == p {
		delete(l.bySubject, name)
		l.bytes -= p.size()
	}
	return len(l.bySubject) == 0
}

func (l *lateRetained) snapshot() map[string]*latePublication {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.bySubject)
}

// storeLateRetained runs until no publication is left, or the server stops.
func (a *account) storeLateRetained() {
	m := a.manager
	backoff := wait.Backoff{First: firstWillDelay, Limit: maxWillDelay}
	for m.ctx.Err() == nil && m.holds(a) {
		m.sleep(backoff.Next())
		for name, p := range a.lateRetained.snapshot() {
			err := a.storeLate(name, p)
			if isOutage(err) || m.ctx.Err() != nil {
				break
			}
			if conflict(err) {
				continue
			}
			if err != nil {
				a.warnf("Unable to retain a message of a transform in account %q after an outage: %s",
					a.name, redact.Rejection(err))
			}
			isLast := a.lateRetained.done(name, p)
			if isLast {
				return
			}
		}
	}
}

func (a *account) storeLate(name string, p *latePublication) error {
	if err := a.prepare(); err != nil {
		return err
	}
	stored, err := a.js.Message(retainedStream, api.MsgGetRequest{LastFor: retainedPrefix + name})
	var previous uint64
	switch {
	case err != nil:
		return err
	case stored != nil && publishedAt(stored).After(p.published):
		return nil
	case stored != nil:
		previous = stored.Seq
	}
	block := withField(p.block, fieldPublished, strconv.FormatInt(p.published.UnixNano(), 10))
	response, err := a.requester.attempt("MS", retainedPrefix+name, withExpectedSequence(block, previous), p.payload)
	_, err = storedSequence(response, err)
	return err
}

// publishedAt returns when a retained record was published, which for a late one is before it was stored.
func publishedAt(m *api.StoredMsg) time.Time {
	nanoseconds, err := strconv.ParseInt(string(field(m.Header, fieldPublished)), 10, 64)
	if err != nil {
		return m.Time
	}
	return time.Unix(0, nanoseconds)
}
