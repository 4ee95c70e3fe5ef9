package transform

// Verdict is a transformer's decision about one message.
type Verdict uint8

// The verdicts.
const (
	Unanswered Verdict = iota
	Unchanged          // the message continues as it is
	Replaced           // other messages continue in its place, in order
	Dropped            // the message is discarded silently
	Rejected           // the message is discarded, and its publisher receives the reason
)

// String names the verdict.
func (v Verdict) String() string {
	switch v {
	case Unanswered:
		return "unanswered"
	case Unchanged:
		return "unchanged"
	case Replaced:
		return "replaced"
	case Dropped:
		return "dropped"
	case Rejected:
		return "rejected"
	}
	return "unknown verdict"
}

// Whole is 100 % in the unit of [Answer.Share]. The shares of a message's alternatives add up to it.
const Whole = 10_000

// Answer collects a transformer's results for a batch. The transformer calls one of Keep, Replace, Drop and Reject for
// each message, in order. The zero Answer is ready to use. The caller of Transform calls Reset before each batch, and
// reads the results afterwards.
//
// All methods copy their arguments. An Answer reuses its memory, so it stops allocating once it has held the largest
// batch.
type Answer struct {
	messages []span        // for each message, its range of entries
	entries  []entry       // one for each alternative
	changes  []replacement // the replacement messages
	bytes    []byte
	scratch  []byte

	publications []publication // sorted by message

	share int // sum of the shares so far of the current message
	next  int // share of the next verdict; 0 means the remainder
	once  bool
	limit limit
}

// span is a half-open range of indexes into one of Answer's slices.
type span struct{ from, to int }

// entry is one alternative result for a message.
type entry struct {
	verdict   Verdict
	once      bool
	temporary bool
	share     int
	changes   span
	reason    span // in Answer.bytes
}

// replacement is one of the messages of a Replaced verdict.
type replacement struct {
	parts                           Parts
	subject, reply, header, payload span // in Answer.bytes
}

// Reset discards all results and keeps the memory.
func (a *Answer) Reset() {
	a.messages = a.messages[:0]
	a.entries = a.entries[:0]
	a.changes = a.changes[:0]
	a.publications = a.publications[:0]
	a.bytes = a.bytes[:0]
	a.scratch = a.scratch[:0]
	a.share = 0
	a.next = 0
	a.once = false
	a.limit = limit{}
}

// Keep passes the current message on unchanged.
func (a *Answer) Keep() { a.add(Unchanged, span{}, span{}) }

// Drop discards the current message silently.
func (a *Answer) Drop() { a.add(Dropped, span{}, span{}) }

// Reject discards the current message, and its publisher receives the first 1,024 bytes of the reason.
func (a *Answer) Reject(reason string) { a.add(Rejected, span{}, a.addReason(reason)) }

// Replace replaces the current message with one message for each change. Without changes it is the same as Drop.
func (a *Answer) Replace(changes ...Change) {
	if len(changes) == 0 {
		a.Drop()
		return
	}
	from := len(a.changes)
	for i := range changes {
		a.change(changes[i].parts, &changes[i].message)
	}
	a.add(Replaced, span{from, len(a.changes)}, span{})
}

// Alter replaces the given parts of the current message with those of m. It is Replace([ChangeOf](parts, m)) without
// copying the Change.
func (a *Answer) Alter(parts Parts, m *Message) {
	from := len(a.changes)
	a.change(parts&writable, m)
	a.add(Replaced, span{from, len(a.changes)}, span{})
}

func (a *Answer) change(parts Parts, m *Message) {
	a.changes = extend(a.changes)
	c := &a.changes[len(a.changes)-1]
	*c = replacement{}
	c.parts = parts
	if parts&Subject != 0 {
		c.subject = a.copyBytes(m.Subject)
	}
	if parts&Reply != 0 {
		c.reply = a.copyBytes(m.Reply)
	}
	if parts&Header != 0 {
		c.header = a.copyBytes(m.Header)
	}
	if parts&Payload != 0 {
		c.payload = a.copyBytes(m.Payload)
	}
}

// Skip leaves the current message without a result, so that later messages can have one.
func (a *Answer) Skip() { a.add(Unanswered, span{}, span{}) }

// Append adds the results of b after those of a.
func (a *Answer) Append(b *Answer) {
	answered := b.Answered()
	if answered == 0 {
		return
	}
	entries := len(a.entries)
	changes := len(a.changes)
	bytes := len(a.bytes)
	moved := func(s span, by int) span { return span{s.from + by, s.to + by} }
	for _, p := range b.publications[:b.firstPublication(answered)] {
		p.message += len(a.messages)
		p.subject = moved(p.subject, bytes)
		p.header = moved(p.header, bytes)
		p.payload = moved(p.payload, bytes)
		a.addPublication(p)
	}
	for _, m := range b.messages[:answered] {
		a.messages = append(a.messages, moved(m, entries))
	}
	for _, e := range b.entries[:b.messages[answered-1].to] {
		e.changes = moved(e.changes, changes)
		e.reason = moved(e.reason, bytes)
		a.entries = append(a.entries, e)
	}
	for _, c := range b.changes {
		c.subject = moved(c.subject, bytes)
		c.reply = moved(c.reply, bytes)
		c.header = moved(c.header, bytes)
		c.payload = moved(c.payload, bytes)
		a.changes = append(a.changes, c)
	}
	a.bytes = append(a.bytes, b.bytes...)
}

// extend returns s with one more element, which is not zeroed. Callers fill it in place, because copying a struct that
// was just written would stall the CPU.
func extend[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	return append(s, *new(T))
}

func (a *Answer) copyBytes(b []byte) span {
	from := len(a.bytes)
	a.bytes = append(a.bytes, b...)
	return span{from, len(a.bytes)}
}

// Share makes the next verdict one of several weighted alternatives. It applies to a random share/[Whole] of the
// messages on the subject. The result for a message is complete when the shares of its alternatives add up to Whole.
// Only a driver that declares [OnSubjectAndRandom] may return more than one alternative.
func (a *Answer) Share(share int) { a.next = share }

// Once makes the next verdict apply to one message only. When a later message selects this alternative, the host calls
// the transformer again. The new result must have the same alternatives in the same order, and the host uses the one at
// the same position.
func (a *Answer) Once() { a.once = true }

// Scratch returns an empty slice with capacity n, in which a transformer can build a replacement. It is valid until the
// current message has its verdict.
func (a *Answer) Scratch(n int) []byte {
	at := len(a.scratch)
	if cap(a.scratch)-at < n {
		a.scratch = make([]byte, 0, max(n, 2*cap(a.scratch), minScratch))
		at = 0
	}
	a.scratch = a.scratch[:at+n]
	return a.scratch[at : at : at+n]
}

const minScratch = 256

// add records one alternative. The message is complete when its shares reach Whole.
func (a *Answer) add(verdict Verdict, changes, reason span) {
	share := a.next
	if share == 0 {
		share = Whole - a.share
	}
	a.entries = extend(a.entries)
	n := len(a.entries)
	e := &a.entries[n-1]
	e.verdict = verdict
	e.once = a.once
	e.temporary = false
	e.share = share
	e.changes = changes
	e.reason = reason
	if a.share == 0 {
		a.messages = extend(a.messages)
		a.messages[len(a.messages)-1].from = n - 1
	}
	a.messages[len(a.messages)-1].to = n
	a.share += share
	if a.share >= Whole {
		a.share = 0
	}
	a.next = 0
	a.once = false
	a.scratch = a.scratch[:0]
}
