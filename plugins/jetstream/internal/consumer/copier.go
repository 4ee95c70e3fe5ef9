package consumer

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// maxCopyBytes is the size of the unanswered copies at which a copier sends no more.
	maxCopyBytes = 4 << 20
	// budgetPause is the wait for room among the account's copies, and assumedRead the size of unread messages.
	budgetPause = 20 * time.Millisecond
	assumedRead = 1 << 20

	// A copy is overdue after responseTimeout. Each timeout doubles that, until it covers the copy's time on a link of
	// 32 kB/s.
	responseTimeout = 5 * time.Second
	timePerByte     = time.Second / 32_000

	// retryInterval is the time between two rounds of retries.
	retryInterval = time.Second
	// fullRetryInterval is how often all waiting messages are tried while the oldest one keeps failing.
	fullRetryInterval = 30 * time.Second
)

// copyOwner supplies a copier with messages, and learns what has become of them.
type copyOwner interface {
	// stored releases a message whose copy a stream has.
	stored(*pendingCopy)
	// refused may take back a message that has failed permanently. If it returns false, the copier retries it.
	refused(m *pendingCopy, err error) bool
	// retry supplies messages again. They are in the order of the stream.
	retry([]*pendingCopy)
}

// pendingCopy is a message whose copy is not stored yet. The message itself stays in its stream.
type pendingCopy struct {
	seq, position uint64
	attempts      int
	reason        string // of a dead letter
	staysInStream bool   // it must not become a dead letter

	unanswered []uint64 // the numbers of its parts, of which only a split makes several
	digests    []uint64 // of all parts of a split, by number
	bytes      int64
	serial     uint64 // counts the copies in the order of sending
	sentAt     int64
}

// copier publishes the copies of a consumer's messages until a stream acknowledges them. Forwards and dead letters
// each have one. The consumer's goroutine owns all fields but progress.
type copier struct {
	consumer *Consumer
	owner    copyOwner
	window   int // the most messages in sent and waiting
	progress copyProgress

	inbox       *copyInbox
	inboxID     uint64 // 0 unless it has joined the inbox
	replyPrefix string

	out        []broker.Outgoing   // added and not flushed
	outSeqs    []uint64            // of out
	generation contract.Generation // that the copies in out pass; set during send

	sent      map[uint64]*pendingCopy // await a response, by stream sequence
	waiting   map[uint64]*pendingCopy // await a retry
	sentBytes int64                   // charged to the account's budget
	// storedParts has the digests of the parts that a stream has, by the sequence of their unfinished message. Retries
	// leave them out, since the wait for another part may outlast the duplicate window.
	storedParts map[uint64][]uint64
	// importedParts likewise has the numbers of the parts that have passed a stream import.
	importedParts map[uint64][]uint64
	// inheritedTo is the last sequence that an earlier copier may have sent.
	inheritedTo uint64

	lastSerial     uint64
	answeredSerial uint64 // of the latest response
	answeredAt     int64
	timeout        int64 // for responses

	target      targetState
	roundAt     int64 // of the next round; 0 if none is needed
	fullRoundAt int64 // from then on, a round retries all waiting messages
}

// targetState is what a copier has seen of its target since the last round.
type targetState uint8

const (
	targetUnknown targetState = iota
	targetProbed              // one of the waiting messages was retried
	targetStores              // a copy was stored
)

func newCopier(c *Consumer, owner copyOwner, inbox *copyInbox, window int) *copier {
	return &copier{
		consumer: c, owner: owner, inbox: inbox, window: window, inheritedTo: c.engine.State().Delivered.Stream,
		sent: make(map[uint64]*pendingCopy), waiting: make(map[uint64]*pendingCopy),
		storedParts: make(map[uint64][]uint64), importedParts: make(map[uint64][]uint64),
	}
}

// reset forgets all messages, and ignores the responses to their copies.
func (p *copier) reset() {
	if p.inboxID != 0 {
		p.inbox.leave(p.inboxID)
		p.inboxID = 0
	}
	p.charge(-p.sentBytes)
	clear(p.sent)
	clear(p.waiting)
	clear(p.storedParts)
	p.progress.reset()
}

func (p *copier) charge(bytes int64) {
	p.sentBytes += bytes
	p.consumer.env.Budget().AddInFlight(bytes)
}

func (p *copier) has(seq uint64) bool { return p.sent[seq] != nil || p.waiting[seq] != nil }

// send calls read, which may add up to limit messages, and publishes their copies. It returns false instead if there
// is no room. The consumer is then woken when there may be some.
func (p *copier) send(now int64, read func(limit int)) bool {
	c, limit := p.consumer, p.window-len(p.sent)-len(p.waiting)
	if limit <= 0 || p.sentBytes >= maxCopyBytes || p.inboxID == 0 {
		return false
	}
	budget := c.env.Budget()
	hadRoom := budget.AddInFlight(assumedRead)
	defer budget.AddInFlight(-assumedRead)
	if !hadRoom {
		c.wakeAt(now + int64(budgetPause))
		return false
	}
	p.generation = c.env.AcquireGeneration()
	read(limit)
	p.flush()
	p.generation.Release()
	p.generation = contract.Generation{}
	return true
}

// add takes the parts of a message's copy, or the reason why it has none.
func (p *copier) add(m *pendingCopy, parts []transform.Message, err error) {
	p.take(m.seq)
	m.sentAt = p.consumer.env.Now()
	p.progress.begin(m.sentAt)
	p.scheduleRound(m.sentAt)
	if err != nil {
		p.fail(m, err)
		return
	}
	stored := p.storedParts[m.seq]
	if len(parts) > 1 || len(stored) > 0 {
		m.digests = partDigests(parts)
	}
	for i, part := range parts {
		if len(stored) > 0 && slices.Contains(stored, m.digests[i]) {
			continue
		}
		reply := p.replySubject(m.seq, uint64(i))
		out := broker.Outgoing{Subject: part.Subject, Reply: reply, Header: part.Header, Body: part.Payload}
		p.out = append(p.out, out)
		p.outSeqs = append(p.outSeqs, m.seq)
		m.unanswered = append(m.unanswered, uint64(i))
		m.bytes += int64(len(part.Subject) + len(part.Header) + len(part.Payload))
	}
	if len(stored) > 0 && len(m.unanswered) == 0 { // a new transform leaves out the part that failed
		p.complete(m, m.sentAt)
		return
	}
	p.lastSerial++
	m.serial = p.lastSerial
	p.sent[m.seq] = m
	p.charge(m.bytes)
}

func (p *copier) replySubject(seq, part uint64) []byte {
	reply := append(make([]byte, 0, len(p.replyPrefix)+24), p.replyPrefix...)
	reply = strconv.AppendUint(reply, seq, 10)
	reply = strconv.AppendUint(append(reply, '.'), part, 10)
	if slices.Contains(p.importedParts[seq], part) {
		return append(reply, forward.ImportedMark...)
	}
	if seq <= p.inheritedTo {
		return append(reply, forward.InheritedMark...)
	}
	return append(reply, forward.NotImportedMark...)
}

// noteImported keeps the retries of a part from passing a stream import again.
func (p *copier) noteImported(seq, part uint64) {
	m := cmp.Or(p.sent[seq], p.waiting[seq])
	if m != nil && slices.Contains(m.unanswered, part) && !slices.Contains(p.importedParts[seq], part) {
		p.importedParts[seq] = append(p.importedParts[seq], part)
	}
}

func (p *copier) flush() {
	if len(p.out) == 0 {
		return
	}
	c := p.consumer
	err := p.generation.Send(c.set.service, &c.pace.sending, c.env.Account, p.out)
	if err != nil { // the stream or account is going away
		c.env.Log.Debug("Failed to send copies", "error", err)
	}
	now := c.env.Now()
	for i, seq := range p.outSeqs {
		if m := p.sent[seq]; m != nil { // the transforms of its page may have taken long
			m.sentAt = now
		}
		if out := &p.out[i]; !out.Reached && p.sent[seq] != nil {
			p.fail(p.sent[seq], fmt.Errorf("%.256q: %w", out.Subject, errNoStream))
		}
	}
	clear(p.out)
	p.out = p.out[:0]
	p.outSeqs = p.outSeqs[:0]
}

// take removes a message from sent and waiting.
func (p *copier) take(seq uint64) {
	if m := p.sent[seq]; m != nil {
		p.charge(-m.bytes)
		delete(p.sent, seq)
	}
	delete(p.waiting, seq)
}

// dropFrom takes the messages from a sequence on.
func (p *copier) dropFrom(first uint64) {
	for _, messages := range []map[uint64]*pendingCopy{p.sent, p.waiting} {
		for seq := range messages {
			if seq >= first {
				p.take(seq)
			}
		}
	}
}

// handleResponse applies the response to one part. A success also counts after a timeout, or after the error of
// another receiver.
func (p *copier) handleResponse(seq, part uint64, err error) {
	m := p.sent[seq]
	if m == nil && err == nil {
		m = p.waiting[seq]
	}
	if m == nil || !slices.Contains(m.unanswered, part) {
		return
	}
	now := p.consumer.env.Now()
	p.answeredSerial = m.serial
	p.answeredAt = now
	if err != nil {
		p.fail(m, err)
		return
	}
	m.unanswered = slices.DeleteFunc(m.unanswered, func(n uint64) bool { return n == part })
	if len(m.unanswered) > 0 {
		p.storedParts[seq] = append(p.storedParts[seq], m.digests[part])
		return
	}
	p.complete(m, now)
}

// complete releases a message whose parts are all stored.
func (p *copier) complete(m *pendingCopy, now int64) {
	p.take(m.seq)
	delete(p.storedParts, m.seq)
	delete(p.importedParts, m.seq)
	p.owner.stored(m)
	p.progress.advance(m.seq, now)
	if p.target == targetProbed { // the outage has ended, and new messages should not overtake the waiting ones
		p.roundAt = now
	}
	p.target = targetStores
}

func (p *copier) fail(m *pendingCopy, err error) {
	p.take(m.seq)
	p.progress.fail(p.consumer, m, err)
	if isPermanent(err) {
		takenBack := p.owner.refused(m, err)
		if takenBack {
			return
		}
	}
	p.waiting[m.seq] = m
}

func (p *copier) scheduleRound(now int64) {
	if p.roundAt == 0 {
		p.timeout = int64(responseTimeout)
		p.roundAt = now + int64(retryInterval)
		p.fullRoundAt = now + int64(fullRetryInterval)
	}
}

// dueAt returns when tick has work to do.
func (p *copier) dueAt() int64 {
	if p.roundAt == 0 {
		return nanotime.Never
	}
	return p.roundAt
}

// tick subscribes to the responses, and runs a round of timeouts and retries if one is due.
func (p *copier) tick(now int64) {
	if p.inboxID == 0 {
		p.subscribe(now)
	}
	if now < p.dueAt() {
		return
	}
	p.expire(now)
	p.retry(now)
	isGone := func(seq uint64, _ []uint64) bool { return !p.isUnacked(seq) }
	maps.DeleteFunc(p.storedParts, isGone)
	maps.DeleteFunc(p.importedParts, isGone)
	hasFailures := p.progress.prune(p.isUnacked)
	p.roundAt = now + int64(retryInterval)
	if len(p.sent)+len(p.waiting) == 0 && !hasFailures {
		p.roundAt = 0
		p.out = nil
		p.outSeqs = nil
	}
}

func (p *copier) subscribe(now int64) {
	var err error
	p.inboxID, p.replyPrefix, err = p.inbox.join(p)
	if err != nil { // the account or the server is going away
		p.consumer.env.Log.Debug("Failed to subscribe to publish acks", "error", err)
		p.consumer.wakeAt(now + int64(retryInterval))
	}
}

// expire fails the copies whose responses are overdue. On a slow link a copy queues behind the earlier ones, so its
// time starts again with each response to one of those.
func (p *copier) expire(now int64) {
	if len(p.sent) == 0 {
		return
	}
	var largest int64
	for _, m := range p.sent {
		largest = max(largest, m.bytes)
	}
	timeout := min(p.timeout, int64(responseTimeout)+largest*int64(timePerByte))
	// The hints are unconditional, since nats-server and earlier releases do not report a stream import.
	overdue := fmt.Errorf("no stream has acknowledged the message on %q (one in another account needs a service "+
		"import, and one with no_ack never does)", p.inbox.prefix+">")
	for _, m := range p.sent {
		since := m.sentAt
		if m.serial > p.answeredSerial {
			since = max(since, p.answeredAt)
		}
		if now-since >= timeout {
			p.fail(m, overdue)
			p.timeout = 2 * timeout
		}
	}
}

// retry hands waiting messages back to the owner. While nothing is stored that is mostly the oldest one alone, so an
// outage costs little, and the messages follow it in order.
func (p *copier) retry(now int64) {
	all := p.target == targetStores || now >= p.fullRoundAt
	if all {
		p.target = targetUnknown
		p.fullRoundAt = now + int64(fullRetryInterval)
	}
	if len(p.waiting) == 0 {
		return
	}
	seqs := slices.Sorted(maps.Keys(p.waiting))
	if !all && p.awaitsResponseBefore(seqs[0]) {
		return
	}
	if !all {
		// A purge or a limit may have removed the oldest ones. They do not come back, and so test nothing.
		if oldest := slices.IndexFunc(seqs, p.isUnacked); oldest >= 0 {
			seqs = seqs[:oldest+1]
		}
		p.target = targetProbed
	}
	messages := make([]*pendingCopy, len(seqs))
	for i, seq := range seqs {
		messages[i] = p.waiting[seq]
		delete(p.waiting, seq)
	}
	p.owner.retry(messages)
}

func (p *copier) awaitsResponseBefore(seq uint64) bool {
	for other := range p.sent {
		if other < seq {
			return true
		}
	}
	return false
}

// isUnacked reports whether the consumer still holds a message.
func (p *copier) isUnacked(seq uint64) bool {
	found := p.consumer.engine.Unacked(seq, 1, func(engine.DeliveryStatus) bool { return true })
	return len(found) > 0 && found[0].Seq == seq
}
