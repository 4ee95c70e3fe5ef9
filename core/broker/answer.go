package broker

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
)

// answer is what a requester in another account waits for (accounts, reply handling
// of services).
type answer struct {
	broker    *Broker
	subject   string // the reply subject that the service was given
	exporter  *space
	requester *space
	reply     string           // the requester's own
	export    *exchange.Export // that the request came through
	latency   *measurement     // nil when the answer is not measured
	timer     clock.Timer
}

// pendingAnswers are the answers that an account's services owe.
type pendingAnswers struct {
	mu    sync.Mutex
	byKey map[string]*answer // by the subject that the service was given
}

func (p *pendingAnswers) find(key []byte) *answer {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byKey[string(key)]
}

// add takes an answer in, unless its subject is in use.
func (p *pendingAnswers) add(a *answer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byKey[a.subject] != nil {
		return false
	}
	if p.byKey == nil {
		p.byKey = make(map[string]*answer)
	}
	p.byKey[a.subject] = a
	return true
}

// remove answers whether a was there.
func (p *pendingAnswers) remove(a *answer) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byKey[a.subject] != a {
		return false
	}
	delete(p.byKey, a.subject)
	return true
}

// expect notes that the request m to c is to be answered.
func (s *Source) expect(c *call, m *Message, latency *measurement) *answer {
	a := &answer{
		broker: s.broker, exporter: c.service.space, requester: s.space, reply: string(m.Reply),
		export: c.service.Export, latency: latency,
	}
	if m.origin != nil {
		a.requester, _ = s.broker.space(m.Account) // it exists: the request came through it
	}
	a.subject = s.broker.newReply(a)
	for !a.exporter.pending.add(a) {
		a.subject = s.broker.newReply(a)
	}
	if a.latency != nil {
		a.await()
	}
	a.refresh()
	return a
}

// refresh begins a new wait of the export's threshold.
func (a *answer) refresh() {
	a.broker.time.wheel.Arm(&a.timer, cmp.Or(a.export.Threshold, exchange.DefaultThreshold), func(time.Time) { a.finish(serviceTooSlow, nil) })
}

// finish ends the wait for an answer, and says how it ended if it was measured.
func (a *answer) finish(status latencyStatus, by *origin) {
	if !a.exporter.pending.remove(a) {
		return
	}
	a.broker.time.wheel.Stop(&a.timer)
	if a.latency != nil {
		a.unawait()
		a.latency.end(status, by)
	}
}

const (
	base62      = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	replyLength = 6
)

// appendToken appends a random token.
func appendToken(dst []byte) []byte {
	n := rand.Uint64()
	for range replyLength {
		dst = append(dst, base62[n%uint64(len(base62))])
		n /= uint64(len(base62))
	}
	return dst
}

// measuredMark ends the reply subject of a request that is measured, behind the hash
// of the server that measures it.
const measuredMark = ".T"

// ShortHash is a hash of the name of a server or an account, eight letters and digits.
func ShortHash(name string) string {
	sum := sha256.Sum256([]byte(name))
	hash := sum[:8]
	for i, b := range hash {
		hash[i] = base62[int(b)%len(base62)]
	}
	return string(hash)
}

// newReply makes a subject that a service can answer to.
func (b *Broker) newReply(a *answer) string {
	name := append(make([]byte, 0, 48), servicePrefix...)
	name = append(append(name, a.exporter.replyToken...), '.')
	name = appendToken(name)
	if a.latency != nil {
		name = append(append(name, '.'), b.replyMark...)
	}
	return string(name)
}

// answer hands m, whose plan is p, to the requester who waits for it, and reports
// whether anybody got it. Nobody waits for one that comes late.
func (s *Source) answer(p *plan, m *Message) bool {
	a := s.spaceOf(p).pending.find(p.subject)
	if a == nil {
		return false
	}
	if s.tracing != nil {
		return s.answerTraced(a, p, m)
	}
	return s.respond(a, p, m)
}

// spaceOf is the account that p delivers in.
func (s *Source) spaceOf(p *plan) *space {
	if p.within != nil {
		return p.within.space
	}
	return s.space
}

// respond hands m to the requester who waits for a.
func (s *Source) respond(a *answer, p *plan, m *Message) bool {
	if a.export.Response == exchange.Single || len(m.Payload) == 0 {
		a.finish(served, s.responder(a))
	} else {
		a.refresh()
	}
	s.abroad = true
	s.endFrames()
	r := &s.answering
	if r.within == nil || r.within.space != a.requester {
		r.within = &request{space: a.requester}
	}
	r.fillWithin(s, []byte(a.reply))
	// An account that imports all subjects imports its inboxes, too. An answer is no request to the service that gave it.
	r.calls = slices.DeleteFunc(r.calls, func(c call) bool { return c.service.Export == a.export })
	if r.passes {
		r = r.moved()
	}
	answer := s.borrow()
	defer s.giveBack(answer)
	*answer = *m
	answer.Account, answer.Subject, answer.tail = a.requester.name, r.subject, nil
	if !bytes.HasPrefix(answer.Reply, []byte(ackPrefix)) {
		answer.Reply = nil
	}
	if s.deliverShown(r, answer) {
		return true
	}
	a.finish(requesterGone, nil)
	return false
}
