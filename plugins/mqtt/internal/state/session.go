package state

import (
	"cmp"
	"encoding/json"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/netio/outbox"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxOutput is the size in bytes at which encoded packets are written without waiting for the flush.
const maxOutput = 64 << 10

// Session is the session of one connection. Unless a method says otherwise, only the goroutine that serves the
// connection may call it.
type Session struct {
	account   *account
	conn      *session.Conn
	client    Client
	id, hash  string
	level     uint8
	resumable bool        // the session may have begun before the connection, or may outlive it
	displaces bool        // Connect has made an earlier connection give up the session
	will      *storedWill // nil for none

	receiveMaximum uint16 // the client's limit, or 0

	closed    atomic.Bool
	withdraws atomic.Bool   // a DISCONNECT has discarded the will
	evicted   atomic.Bool   // by another connection with the same client ID
	seq       atomic.Uint64 // of the stored record; 0 until it is stored
	remoteSeq atomic.Uint64 // of the latest record that another server stored
	yielding  sync.Once     // see yieldToRemote
	finished  chan struct{} // closed once the state after the connection is stored
	awaited   chan struct{} // closed once another connection waits for finished
	awaiting  sync.Once     // see markAwaited
	// changing is held while the record is being changed, from Connect to the end of the connection.
	changing semaphore
	subs     subscriptions

	unsent bool // the connection's goroutine has left something for Flush

	// mu guards the fields below. Close does not take it, because a write under it may close the connection.
	mu sync.Mutex
	// record is replaced, never changed, with both changing and mu held.
	record   *record
	in       inbound
	out      *outbound // nil until the session has a consumer or a delivery; never replaced
	paused   bool      // deliveries wait for Start
	dirty    bool      // the session is in account.mu.dirty
	failed   bool
	requests int           // without a response
	progress chan struct{} // closed at the next response, if a goroutine waits for that
	batch    *batch        // for JetStream; nil if empty
	output   *output       // for the client; nil if empty
}

// output is encoded packets.
type output struct {
	packets []byte
	traffic outbox.Traffic
	buffers [1][]byte
}

var outputs = sync.Pool{New: func() any { return new(output) }}

// ensureOutbound returns s.out, which it creates at the first call.
func (s *Session) ensureOutbound() *outbound {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.out == nil {
		s.out = newOutbound(s)
	}
	return s.out
}

// Flush sends what the packets since the last call have caused.
func (s *Session) Flush() {
	if !s.unsent {
		return
	}
	s.unsent = false
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.output != nil {
		s.mu.Unlock()
		s.conn.Flush() // the responses to earlier packets come first
		s.mu.Lock()
	}
	s.flushLocked()
}

// FlushEarlier is Flush in the middle of a packet, whose rest needs another Flush.
func (s *Session) FlushEarlier() {
	s.Flush()
	s.unsent = true
}

func (s *Session) flushLocked() {
	if s.out != nil {
		s.out.pumpLocked()
		s.out.wakeSharesLocked()
	}
	s.writeLocked()
	if b := s.batch; b != nil {
		s.batch = nil
		s.account.requester.send(b)
	}
}

func (s *Session) writeLocked() {
	o := s.output
	if o == nil {
		return
	}
	s.output = nil
	o.buffers[0] = o.packets
	if len(o.packets) > 0 {
		s.conn.Target().Outbox().Send(o.buffers[:], o.traffic, nil)
	}
	if o.traffic.Messages > 0 {
		s.conn.Account().AddSent(o.traffic.Messages, o.traffic.Bytes)
	}
	if cap(o.packets) <= 2*maxOutput {
		*o = output{packets: o.packets[:0]}
		outputs.Put(o)
	}
}

func (s *Session) outputLocked() *output {
	if s.output != nil && len(s.output.packets) >= maxOutput {
		s.writeLocked()
	}
	if s.output == nil {
		s.output = outputs.Get().(*output)
	}
	return s.output
}

func (s *Session) batchLocked() *batch {
	if s.batch == nil {
		s.batch = newBatch()
	}
	return s.batch
}

func (s *Session) writeAckLocked(kind Ack, id uint16, reason Reason) {
	if s.activeLocked() {
		o := s.outputLocked()
		o.packets = s.client.AppendAck(o.packets, kind, id, reason)
	}
}

// writePublishLocked reports false if the client cannot receive the message.
func (s *Session) writePublishLocked(d *Delivery) bool {
	o := s.outputLocked()
	before := len(o.packets)
	o.packets = s.client.AppendPublish(o.packets, d)
	if len(o.packets) == before {
		return false
	}
	o.traffic.Add(outbox.Traffic{Messages: 1, Bytes: int64(len(d.Payload))})
	return true
}

func (s *Session) activeLocked() bool { return !s.failed && !s.closed.Load() && !s.superseded() }

// superseded reports whether another server has taken the session over.
func (s *Session) superseded() bool {
	seq := s.seq.Load()
	return seq != 0 && s.remoteSeq.Load() > seq
}

// markDirtyLocked makes the next account.flushDirty flush the session.
func (s *Session) markDirtyLocked() {
	if a := s.account; !s.dirty {
		s.dirty = true
		a.mu.Lock()
		a.mu.dirty = append(a.mu.dirty, s)
		a.mu.Unlock()
	}
}

// requestLocked adds a request to the session's batch. done is called with the lock held.
func (s *Session) requestLocked(kind, prefix string, subject, block, body []byte, done responseFunc) {
	s.account.requester.request(s.batchLocked(), kind, prefix, subject, block, body, s.trackLocked(done))
}

// trackLocked counts a request, and returns the function that takes the lock and passes its response to done.
func (s *Session) trackLocked(done responseFunc) responseFunc {
	s.requests++
	return func(body []byte, err error) { s.respond(body, err, done, 1) }
}

// relayLocked is trackLocked for a request that the end of the session does not wait for.
func (s *Session) relayLocked(done responseFunc) responseFunc {
	return func(body []byte, err error) { s.respond(body, err, done, 0) }
}

// respond passes a response to done. counted is what its request has added to s.requests.
func (s *Session) respond(body []byte, err error, done responseFunc, counted int) {
	if err == nil {
		err = responseError(body)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests -= counted
	done(body, err)
	s.markDirtyLocked()
	s.noteProgressLocked()
}

func (s *Session) noteProgressLocked() {
	if s.progress != nil {
		close(s.progress)
		s.progress = nil
	}
}

// nextProgressLocked returns a channel that is closed at the next response.
func (s *Session) nextProgressLocked() <-chan struct{} {
	if s.progress == nil {
		s.progress = make(chan struct{})
	}
	return s.progress
}

// deleteLocked adds the deletion of a stored message to the session's batch.
func (s *Session) deleteLocked(stream string, seq uint64, done func(error)) {
	subject := s.account.js.Subject(jsclient.MessageDelete, stream)
	request := fmt.Appendf(nil, `{"seq":%d,"no_erase":true}`, seq)
	s.requestLocked("MD", subject, nil, nil, request, func(_ []byte, err error) { done(jsclient.IgnoreMissing(err)) })
}

// purgeLocked adds the deletion of the messages on a subject to the session's batch.
func (s *Session) purgeLocked(stream, filter string, done func(error)) {
	subject := s.account.js.Subject(jsclient.StreamPurge, stream)
	request, _ := json.Marshal(api.PurgeRequest{Subject: filter}) // texts always encode
	s.requestLocked("MD", subject, nil, nil, request, func(_ []byte, err error) { done(err) })
}

// awaitLocked releases the lock until a condition holds or no request is open. Every request has a timeout.
func (s *Session) awaitLocked(condition func() bool) {
	stopped := s.account.manager.ctx
	for s.flushLocked(); s.requests > 0 && !condition() && stopped.Err() == nil; s.flushLocked() {
		progress := s.nextProgressLocked()
		s.mu.Unlock()
		select {
		case <-progress:
		case <-stopped.Done():
		}
		s.mu.Lock()
	}
}

// failLocked logs an error and closes the connection, after the packets that are already encoded.
func (s *Session) failLocked(err error) {
	if !s.activeLocked() {
		return
	}
	s.writeLocked()
	s.failed = true
	s.conn.Errorf("%s", redact.Rejection(err))
	go s.client.Disconnect(err)
}

func (s *Session) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.failLocked(err)
}

func pipelineError(id uint16, err error) error {
	return fmt.Errorf("JetStream failed a pipelined QoS1/2 operation (pi=%d): %w; closing the connection", id, err)
}

func (s *Session) user() string {
	if id, _, _, ok := s.conn.Grant(); ok && id != nil {
		return id.User
	}
	return ""
}

// publisher names the client's user in its held messages. An auth callout may give a user no name.
func (s *Session) publisher() string {
	if id, _, _, ok := s.conn.Grant(); ok && id != nil {
		return cmp.Or(id.User, id.Key)
	}
	return ""
}
