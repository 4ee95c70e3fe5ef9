package delivery

import (
	"bytes"
	"errors"
	"slices"
	"sync"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/internal/core/verdict"
	"github.com/trellismq/trellis/sdk/transform"
)

// A tenant's deliver transforms run on a publisher's goroutine only if that is a connection of the same account.
// Routes, gateways, services and other accounts' publishers put their messages into the tenant's backlog instead, and
// never wait for it. A goroutine of that account runs the deliver hook and writes the results.

// Sizes in bytes.
const (
	// largeBacklog is the size above which a backlog takes only spare memory, so that the transforms can still run.
	largeBacklog = 64 << 20
	// minBacklog is what a backlog may hold even if the budget is used up.
	minBacklog = 1 << 20
	// consumerBacklog is the size at which the account's own consumers pause.
	consumerBacklog = 1 << 20

	backlogEntrySize    = 248
	backlogReceiverSize = 16
)

// backlogPart divides the server's memory into the limit of a large backlog, whatever its account may have.
const backlogPart = 4

var (
	errBacklogAccount = errors.New("the backlog has used up the spare memory of the account's budget")
	errBacklogServer  = errors.New("the backlog has used up its part of budgets.server_memory")
)

// transformBacklog is the queue of messages that wait for the deliver transforms of one tenant.
type transformBacklog struct {
	mu         sync.Mutex // guards all below
	head, tail *backlogEntry
	bytes      int64 // of the entries, including those being delivered
	working    bool  // a goroutine runs worker

	paused map[backlogPause]bool
	room   chan struct{} // non-nil while publishers are paused; closed to resume them

	worker *backlogWorker // nil until needed
}

// backlogEntry is one message for subscribers of one account.
type backlogEntry struct {
	next      *backlogEntry
	memory    []byte // subject, reply, payload and CRLF
	stored    []byte
	exported  []byte // see exportedSubject
	receivers []backlogReceiver
	run       []byte // the following messages, packed
	packed    bool   // the message is charged as part of a run

	subjectSize, replySize, headerSize int

	connection uint64
	provenance
}

// provenance is what transforms must know of a message besides its content. The messages of a run share it.
type provenance struct {
	kind      verdict.Kind
	origin    *Account            // in which it was published
	publisher *transform.Identity // nil if unknown, or no transform reads it
}

type backlogReceiver struct{ sub, shadow *Subscription }

func (e *backlogEntry) account() *Account { return e.receivers[0].sub.account }

// size returns the bytes that are charged for the message, without its run.
func (e *backlogEntry) size() int64 {
	if e.packed {
		return int64(packedOverhead + e.contentSize())
	}
	return int64(backlogEntrySize + e.contentSize() + len(e.receivers)*backlogReceiverSize)
}

func (e *backlogEntry) message() Message {
	payload := e.subjectSize + e.replySize
	return Message{
		Account: e.account().name, Subject: e.memory[:e.subjectSize], Reply: e.memory[e.subjectSize:payload],
		HeaderSize: e.headerSize, Payload: e.memory[payload : len(e.memory)-2], StoredSubject: e.stored,
		Connection: e.connection, kind: e.kind,
	}
}

// holds reports whether the entry has the content of m under the given subject.
func (e *backlogEntry) holds(name []byte, m *Message) bool {
	own := e.message()
	return bytes.Equal(own.Subject, name) && bytes.Equal(own.Reply, m.Reply) && own.HeaderSize == m.HeaderSize &&
		bytes.Equal(own.StoredSubject, m.StoredSubject) && bytes.Equal(own.Payload, m.Payload)
}

// defersTo reports whether the source leaves the deliver hook of a subscription to its account's backlog. That goes
// on after the transforms are removed, until the subscriber has its earlier messages.
func (s *Source) defersTo(sub *Subscription) bool {
	t := sub.target
	if t.subscriber == nil || t.readsOriginals || s.worker != nil || s.sender != nil && s.account == sub.account {
		return false
	}
	return t.backlogged.Load() > 0 ||
		s.stagesActive() && s.pipeline.TenantHooks(sub.account.name)&transform.OnDeliver != 0
}

// needsBacklog reports whether m must wait for a transform, or behind other messages for the same client.
func (s *Source) needsBacklog(d *destination, m *Message) bool {
	t := d.sub.target
	switch {
	case t.backlogged.Load() > 0:
		return true
	case !s.stagesActive():
		return false
	case t.shifts.Load() != nil, m.kind == verdict.GetResponse:
		return true
	}
	selected := func(name []byte) bool {
		return name != nil && slices.ContainsFunc(s.pipeline.At(transform.OnDeliver), func(stage pipeline.Stage) bool {
			return stage.Concerns(d.sub.account.name, t.subscriber.Type(), name)
		})
	}
	name := d.localSubject(m)
	return selected(name) || selected(m.StoredSubject) || selected(d.exportedSubject(m)) ||
		slices.ContainsFunc(origin.Of(name, m.Header()), selected) ||
		slices.ContainsFunc(origin.Of(m.StoredSubject, nil), selected)
}

// exportedSubject returns the subject of m in the exporting account if d imports it under another, or else nil.
func (d *destination) exportedSubject(m *Message) []byte {
	if d.shadow == nil || m.kind.IsStored() || bytes.Equal(d.localSubject(m), m.Subject) {
		return nil
	}
	return m.Subject
}

// stageForBacklog notes that d is to get m through the backlog. Receivers of the same message share an entry, so that
// a transform runs once for them.
func (s *Source) stageForBacklog(d *destination, m *Message) {
	s.output.write(d.staged) // what has not needed the backlog comes first
	d.sub.target.backlogged.Add(1)
	name, exported := d.localSubject(m), d.exportedSubject(m)
	receiver := backlogReceiver{d.sub, d.shadow}
	for _, e := range s.backlogEntries {
		if e.account() == d.sub.account && e.receivers[len(e.receivers)-1].sub != d.sub && e.holds(name, m) &&
			bytes.Equal(e.exported, exported) {
			e.receivers = append(e.receivers, receiver)
			return
		}
	}
	built := BuildMessage(nil, "", name, m.Reply, m.Header(), m.Body())
	e := &backlogEntry{
		memory: built.Subject[:cap(built.Subject)],
		stored: bytes.Clone(m.StoredSubject), exported: bytes.Clone(exported),
		subjectSize: len(name), replySize: len(m.Reply), headerSize: m.HeaderSize,
		receivers: []backlogReceiver{receiver}, connection: m.Connection,
		provenance: provenance{kind: m.kind, origin: s.account},
	}
	if s.stagesActive() {
		e.publisher = s.identity(s.pipeline.Reads(transform.OnDeliver))
	}
	s.backlogEntries = append(s.backlogEntries, e)
}

// flushToBacklogs queues the entries of the current message. Subscribers for whom there is no room are disconnected,
// like other slow consumers.
func (s *Source) flushToBacklogs() {
	for _, e := range s.backlogEntries {
		err := e.account().backlog.add(s, e)
		if err == nil {
			continue
		}
		for _, r := range e.receivers {
			r.sub.target.subscriber.BacklogFull(err)
			r.sub.target.backlogged.Add(-1)
		}
	}
	s.backlogEntries = emptied(s.backlogEntries)
}

// BacklogCongested reports whether an account's consumers should pause, because its deliver transforms are behind.
func (d *Dispatcher) BacklogCongested(account string) bool {
	p := d.transforms.Current()
	if p == nil || p.TenantHooks(account)&transform.OnDeliver == 0 {
		return false
	}
	a := d.ActiveAccount(account)
	if a == nil {
		return false
	}
	a.backlog.mu.Lock()
	defer a.backlog.mu.Unlock()
	return a.backlog.bytes >= consumerBacklog
}

// add charges and queues an entry, and starts the worker if it rests.
func (b *transformBacklog) add(s *Source, e *backlogEntry) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.worker == nil {
		b.worker = newBacklogWorker(s.dispatcher, e.account())
	}
	e.packed = b.tail != nil && b.tail.canPack(e)
	err := b.chargeLocked(s.dispatcher.Budgets().Server(), e.size())
	if err != nil {
		return err
	}
	switch {
	case e.packed:
		b.tail.pack(e)
	case b.head == nil:
		b.head = e
		b.tail = e
	default:
		b.tail.next = e
		b.tail = e
	}
	b.pausePublishersLocked(s, e)
	if !b.working {
		b.working = true
		go b.worker.run()
	}
	return nil
}

func (b *transformBacklog) chargeLocked(server *budget.Server, size int64) error {
	account, serverLimit := b.worker.budget, server.Limit()/backlogPart
	large := b.bytes+size > largeBacklog
	switch {
	case b.bytes < minBacklog:
		account.Force(size)
	case large && account.Spare() == 0:
		return errBacklogAccount
	case large && serverLimit > 0 && b.bytes+size > serverLimit:
		return errBacklogServer
	default:
		err := account.Reserve(size)
		if err != nil {
			return err
		}
	}
	b.bytes += size
	return nil
}

// take appends up to n entries to batch. If there is none, the worker must end.
func (b *transformBacklog) take(batch []*backlogEntry, n int) []*backlogEntry {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.working = b.head != nil
	for size := int64(0); b.head != nil && len(batch) < n && size < minBacklog; {
		e := b.popLocked()
		size += e.size()
		batch = append(batch, e)
	}
	return batch
}

// popLocked removes the first message.
func (b *transformBacklog) popLocked() *backlogEntry {
	e := b.head
	b.head = e.next
	if len(e.run) > 0 {
		b.head = e.unpack()
	}
	if b.tail == e {
		b.tail = b.head
	}
	e.next = nil
	return e
}

// release ends the charge for entries that have been delivered.
func (b *transformBacklog) release(account *budget.Account, batch []*backlogEntry) {
	var size int64
	for _, e := range batch {
		size += e.size()
		for _, r := range e.receivers {
			r.sub.target.backlogged.Add(-1)
		}
	}
	account.Release(size)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes -= size
	b.resumePublishersLocked()
}
