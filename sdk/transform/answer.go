package transform

// Verdict is the kind of answer about a message.
type Verdict uint8

// The verdicts.
const (
	Unanswered Verdict = iota
	Unchanged          // it goes on as it is
	Replaced           // others go on instead, in order
	Dropped            // it goes nowhere, and nobody is told
	Rejected           // it goes nowhere, and who published it is told why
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

// Whole is the sum of the shares of all alternatives of an answer.
const Whole = 10_000

// Answer is what a transformer makes of a batch. The transformer calls one of Keep,
// Replace, Drop and Reject for each message, in order. The zero Answer is ready;
// whoever asks calls Reset before each batch, and reads it afterwards.
//
// All methods copy what they are given. An Answer keeps its memory from batch to
// batch, so that it stops allocating once it has seen the largest.
type Answer struct {
	messages []span    // of entries, by message
	entries  []entry   // alternatives
	changes  []changed // what takes the place of messages
	bytes    []byte
	scratch  []byte

	share int // of the message being answered, by what was answered
	next  int // share that the next verdict has; 0: all that is left
	once  bool
}

// span is a row of elements of a table.
type span struct{ from, to int }

// entry is an alternative.
type entry struct {
	verdict Verdict
	once    bool
	share   int
	changes span
	reason  span // of bytes
}

// changed is a message of a Replaced.
type changed struct {
	parts                           Parts
	subject, reply, header, payload span // of bytes
}

// Reset forgets everything.
func (a *Answer) Reset() {
	a.messages = a.messages[:0]
	a.entries = a.entries[:0]
	a.changes = a.changes[:0]
	a.bytes = a.bytes[:0]
	a.scratch = a.scratch[:0]
	a.share = 0
	a.next = 0
	a.once = false
}

// Keep answers that the message goes on as it is.
func (a *Answer) Keep() { a.add(Unchanged, span{}, span{}) }

// Drop answers that the message goes nowhere.
func (a *Answer) Drop() { a.add(Dropped, span{}, span{}) }

// Reject answers that the message goes nowhere; its publisher is told why.
func (a *Answer) Reject(reason string) {
	from := len(a.bytes)
	a.bytes = append(a.bytes, reason...)
	a.add(Rejected, span{}, span{from, len(a.bytes)})
}

// Replace answers with what the message becomes: one message or several. With no
// change at all it is Drop.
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

// Alter answers that the message goes on with some parts as they are in m. It is Replace
// with one change, [ChangeOf], without copies of that.
func (a *Answer) Alter(parts Parts, m *Message) {
	from := len(a.changes)
	a.change(parts&writable, m)
	a.add(Replaced, span{from, len(a.changes)}, span{})
}

func (a *Answer) change(parts Parts, m *Message) {
	a.changes = extend(a.changes)
	c := &a.changes[len(a.changes)-1]
	*c = changed{}
	c.parts = parts
	if parts&Subject != 0 {
		c.subject = a.keep(m.Subject)
	}
	if parts&Reply != 0 {
		c.reply = a.keep(m.Reply)
	}
	if parts&Header != 0 {
		c.header = a.keep(m.Header)
	}
	if parts&Payload != 0 {
		c.payload = a.keep(m.Payload)
	}
}

// Skip leaves the message without an answer; those behind it can have one.
func (a *Answer) Skip() { a.add(Unanswered, span{}, span{}) }

// Append adds the answers that b gives, behind those that a gives already.
func (a *Answer) Append(b *Answer) {
	answered := b.Answered()
	if answered == 0 {
		return
	}
	entries := len(a.entries)
	changes := len(a.changes)
	bytes := len(a.bytes)
	moved := func(s span, by int) span { return span{s.from + by, s.to + by} }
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

// extend returns s with one more element, whatever that is. Tables are filled in place:
// a copy of what was just written would wait for it.
func extend[T any](s []T) []T {
	if len(s) < cap(s) {
		return s[:len(s)+1]
	}
	return append(s, *new(T))
}

func (a *Answer) keep(b []byte) span {
	from := len(a.bytes)
	a.bytes = append(a.bytes, b...)
	return span{from, len(a.bytes)}
}

// Share says that the next verdict is an alternative: that share of the messages
// on the subject, in parts of [Whole], draws it. A message is answered when the
// shares of its alternatives add up to Whole. Only drivers whose answers depend on
// [OnSubjectAndRandom] may have more than one.
func (a *Answer) Share(share int) { a.next = share }

// Once says that the next verdict holds for one message only. A message that draws
// it later has the transformer asked again; the answer then must have the same
// alternatives in the same order, and what stands in this one's place is taken.
func (a *Answer) Once() { a.once = true }

// Scratch returns an empty slice with room for n bytes, in which a transformer can
// build what it answers with. It is valid until the message is answered.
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

// add completes an alternative, and perhaps the message.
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
