package state

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/plugins/host/jsclient"
)

// inboxSize bounds the responses and deliveries that wait for an account's goroutine, in bytes.
const inboxSize = 256 << 20

// The tags of an account's fixed subscriptions. Those of delivery subjects follow.
const (
	tagResponse uint32 = iota + 1
	tagSessionStored
	tagShareChanged
	tagRelease
	tagWithdrawn
	tagIgnored
	firstDeliveryTag
)

// account is the MQTT state of one account on this server.
type account struct {
	manager     *Manager
	name        string
	routing     *contract.Account // what the broker had under the name when this state was made
	sessions    string            // prefix of the subjects of session records
	service     *broker.Service
	requester   requester
	js          jsclient.Client // sends through requester
	retained    retainedStore
	sweeper     sweeper
	owners      ownerWatch
	withdrawals withdrawals
	isWatched   atomic.Bool // it is swept even without a client; see Manager.Watch

	lateRetained lateRetained
	rejoinTimer  clock.Timer // see Manager.Rejoined

	releaseQueue string // see releasePrefix

	// These make the message IDs of QoS 1 messages in the streams that capture them.
	capturePrefix string
	captures      atomic.Uint64

	preparing semaphore
	streams   atomic.Uint32 // a streamState
	checks    semaphore     // held while checkStreams is running
	// The streams accept Nats-TTL.
	messageTTL, retainedTTL atomic.Bool
	receiptsChecked         atomic.Bool // keepReceipts has run since the last sweep
	// ackDomain is the domain in the acknowledgements of the account's streams; nil until a record is stored.
	ackDomain atomic.Pointer[string]

	// These limit the work of a crowd; see pace.go.
	calls callQueue
	steps stepLimits

	shareChange semaphore // held while a session joins or leaves a shared subscription

	mu struct {
		sync.Mutex
		live      map[string]*Session        // by hash, until their state is stored
		claimed   map[string]semaphore       // hashes that a CONNECT or the sweeper works on; closed at the end
		takeovers map[string]time.Time       // by hash
		silent    map[string]<-chan struct{} // by server; see noteSilent
		repeating map[string]int             // by hash: the wills whose writes are being repeated
		reporting map[string]int             // by hash: the calls of reportLost
		receivers map[uint32]receiver        // by tag
		shares    map[string]*shareGroup
		lastTag   uint32
		dirty     []*Session // to be flushed
	}
}

// streamState is what an account knows of its streams.
type streamState = uint32

const (
	streamsUnprepared streamState = iota // prepare has never succeeded
	streamsVerified
	streamsInDoubt // a request has since missed a stream or a response
)

// isReady reports whether prepare has succeeded once.
func (a *account) isReady() bool { return a.streams.Load() != streamsUnprepared }

// doubtStreams makes the next prepare look at the streams again.
func (a *account) doubtStreams() { a.streams.CompareAndSwap(streamsVerified, streamsInDoubt) }

// receiver handles the deliveries of one consumer, on the account's goroutine.
type receiver interface{ receive(m *broker.Message) }

// semaphore is a lock that may be held while waiting for JetStream.
type semaphore chan struct{}

func (s semaphore) acquire() { s <- struct{}{} }
func (s semaphore) release() { <-s }

func (s semaphore) isHeld() bool { return len(s) > 0 }

func (s semaphore) tryAcquire() bool {
	select {
	case s <- struct{}{}:
		return true
	default:
		return false
	}
}

func newAccount(m *Manager, name string) (*account, error) {
	a := &account{
		manager: m, name: name, sessions: sessionPrefix, preparing: make(semaphore, 1), shareChange: make(semaphore, 1),
	}
	a.checks = make(semaphore, 1)
	a.calls.open = make(semaphore, maxCalls)
	a.steps.init()
	a.releaseQueue = rand.Text()[:8]
	a.capturePrefix = mqttcopy.CaptureIDPrefix + rand.Text()[:13]
	a.routing = m.core.ActiveAccount(name)
	a.js.Transport = a.transport
	if m.config.Domain != nil {
		var sessions string
		a.js.Domain, sessions = m.config.Domain(name)
		if sessions != "" {
			a.sessions += sessions + "."
		}
	}
	a.mu.live = make(map[string]*Session)
	a.mu.claimed = make(map[string]semaphore)
	a.mu.takeovers = make(map[string]time.Time)
	a.mu.receivers = make(map[uint32]receiver)
	a.mu.shares = make(map[string]*shareGroup)
	a.mu.lastTag = firstDeliveryTag
	a.requester.init(a)
	a.retained.init(a)
	a.sweeper.account = a
	a.owners.account = a

	var err error
	a.service, err = m.config.Broker.NewService(broker.ServiceOptions{
		Name: "MQTT", MaxPending: inboxSize, Handle: a.handle, Drained: a.flushDirty,
	})
	if err != nil {
		return a, err
	}
	contract.ServiceOf(a.service).ReadOriginals()
	a.sweeper.repeat()
	return a, nil
}

func (a *account) delegate() runner.Delegate { return a.manager.core.Transforms().Delegate(a.name) }

// subscribeForSweeps subscribes to what a sweeper needs, even without clients.
func (a *account) subscribeForSweeps() error {
	err := a.service.SubscribeTagged(tagResponse, a.name, a.requester.replyPrefix+">", "")
	if err != nil || a.manager.config.Standalone {
		return err
	}
	return a.service.SubscribeTagged(tagWithdrawn, a.name, withdrawnSubject, "")
}

// prepare subscribes to responses and creates or upgrades the streams, unless they are known to be in place.
func (a *account) prepare() error {
	if a.streams.Load() == streamsVerified {
		return nil
	}
	deadline := a.manager.now().Add(a.requester.timeout())
	a.preparing.acquire()
	defer a.preparing.release()
	if a.streams.Load() == streamsVerified {
		return nil
	}
	if a.manager.now().After(deadline) { // the previous attempt has just failed
		return errTimeout
	}
	if err := cmp.Or(
		a.subscribeForSweeps(),
		a.service.SubscribeTagged(tagSessionStored, a.name, responsePrefix+"*.SP.*.*", ""),
		a.service.SubscribeTagged(tagShareChanged, a.name, shareChangedSubject, ""),
		a.service.SubscribeTagged(tagRelease, a.name, releasePrefix+a.manager.node, a.releaseQueue),
	); err != nil {
		return err
	}
	if err := a.createStreams(); err != nil {
		return err
	}
	if _, err := a.retained.restart(nil); err != nil {
		return err
	}
	a.receiptsChecked.Store(false)
	a.sweeper.next.Store(0)
	previous := a.streams.Swap(streamsVerified)
	if previous == streamsUnprepared {
		go a.sweeper.sweep()
	}
	return nil
}

func (a *account) handle(m *broker.Message) {
	switch m.Tag {
	case tagResponse:
		a.requester.handleResponse(m)
	case tagSessionStored:
		a.handleSessionStored(m)
	case tagShareChanged:
		if g := a.shareGroup(string(m.Body())); g != nil {
			go g.refresh()
		}
	case tagRelease:
		if m.Connection == 0 { // only servers ask
			go a.handleRelease(string(m.Reply), string(m.Body()))
		}
	case tagWithdrawn:
		if m.Connection == 0 { // only servers announce
			a.withdrawals.note(string(m.Body()), a.manager.now())
		}
	case tagIgnored:
	default:
		a.mu.Lock()
		r := a.mu.receivers[m.Tag]
		a.mu.Unlock()
		if r != nil {
			r.receive(m)
		}
	}
}

// handleSessionStored watches the acknowledgements of other servers' session records, which announce takeovers.
func (a *account) handleSessionStored(m *broker.Message) {
	tokens := bytes.Split(m.Subject, []byte{'.'})
	if len(tokens) != 6 || string(tokens[2]) == a.manager.node {
		return
	}
	if ack, err := jsclient.ParsePubAck(m.Body()); err == nil && !a.fromOtherDomain(m.Body()) {
		a.noteRemoteRecord(string(tokens[4]), ack.Seq)
	}
}

// fromOtherDomain reports whether a stream's positive acknowledgement comes from another JetStream domain. Streams on
// both sides of a leaf node connection store a message, and both respond.
func (a *account) fromOtherDomain(response []byte) bool {
	own := a.ackDomain.Load()
	if own == nil || !bytes.HasPrefix(response, []byte(`{"stream":`)) {
		return false
	}
	_, rest, _ := bytes.Cut(response, []byte(`"domain":"`))
	domain, _, _ := bytes.Cut(rest, []byte{'"'})
	if bytes.IndexByte(domain, '\\') >= 0 { // JSON escapes
		ack, err := jsclient.ParsePubAck(response)
		return err == nil && ack.Domain != *own
	}
	return string(domain) != *own
}

// listen subscribes to a delivery subject, and returns the tag for unlisten.
func (a *account) listen(subject, queue string, r receiver) (uint32, error) {
	a.mu.Lock()
	for a.mu.lastTag++; a.mu.lastTag < firstDeliveryTag || a.mu.receivers[a.mu.lastTag] != nil; {
		a.mu.lastTag++
	}
	tag := a.mu.lastTag
	a.mu.receivers[tag] = r
	a.mu.Unlock()
	err := a.service.SubscribeTagged(tag, a.name, subject, queue)
	if err != nil {
		a.unlisten(tag, subject, queue)
	}
	return tag, err
}

func (a *account) unlisten(tag uint32, subject, queue string) {
	_ = a.service.Unsubscribe(a.name, subject, queue) // fails only if the account is gone
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.receivers, tag)
}

func (a *account) liveSession(hash string) *Session {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.live[hash]
}

func (a *account) liveSessions() []*Session {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Collect(maps.Values(a.mu.live))
}

// claim gives the caller the exclusive right on this server to start or end a session.
func (a *account) claim(hash string, timeout time.Duration) (release func(), ok bool) {
	for deadline := a.manager.now().Add(timeout); ; {
		a.mu.Lock()
		held := a.mu.claimed[hash]
		if held == nil {
			done := make(semaphore)
			a.mu.claimed[hash] = done
			a.mu.Unlock()
			return func() {
				a.mu.Lock()
				delete(a.mu.claimed, hash)
				a.mu.Unlock()
				close(done)
			}, true
		}
		a.mu.Unlock()
		if !a.manager.wait(held, deadline.Sub(a.manager.now())) {
			return nil, false
		}
	}
}

// flushDirty writes the output of the sessions that responses and deliveries have changed.
func (a *account) flushDirty() {
	a.mu.Lock()
	dirty := a.mu.dirty
	a.mu.dirty = nil
	a.mu.Unlock()
	for _, s := range dirty {
		s.mu.Lock()
		s.dirty = false
		s.flushLocked()
		s.mu.Unlock()
	}
}

func (a *account) warnf(format string, args ...any) {
	if !a.manager.closing.Load() {
		a.manager.config.Log.Warnf(format, args...)
	}
}
