package transform

// Result is an alternative of the answer about one message, as whoever asked reads
// it. It is valid until the Answer is used again.
type Result struct {
	Verdict Verdict
	// Share of the messages that draw this alternative, in parts of [Whole].
	Share int
	// Once: it holds for this message only.
	Once bool
	// Messages is how many take the place of the message that was answered.
	Messages int

	answer *Answer
	entry  *entry
}

// Answered is how many messages of the batch were answered, the first ones.
func (a *Answer) Answered() int {
	if a.share != 0 {
		return len(a.messages) - 1 // its alternatives are not complete
	}
	return len(a.messages)
}

// Alternatives is how many there are for a message, 1 for most. A message that was
// not answered has none.
func (a *Answer) Alternatives(message int) int {
	if message >= a.Answered() {
		return 0
	}
	return a.messages[message].to - a.messages[message].from
}

// Result returns an alternative of the answer about a message. One that was not
// answered has the zero Result.
func (a *Answer) Result(message, alternative int) (r Result) {
	a.Read(message, alternative, &r)
	return r
}

// Read makes r what Result returns, without a copy of that.
func (a *Answer) Read(message, alternative int, r *Result) {
	if message >= a.Answered() {
		*r = Result{}
		return
	}
	e := &a.entries[a.messages[message].from+alternative]
	r.Verdict = e.verdict
	r.Share = e.share
	r.Once = e.once
	r.Messages = e.changes.to - e.changes.from
	r.answer = a
	r.entry = e
}

// Void takes the answer about a message back: its only result is Unanswered.
func (a *Answer) Void(message int) {
	if message < a.Answered() {
		first := a.messages[message].from
		a.entries[first] = entry{share: Whole}
		a.messages[message].to = first + 1
	}
}

// Fail is Void with a reason, which the publisher is given if the failure makes the host reject the message. It is for
// the host; a transformer returns an error instead.
func (a *Answer) Fail(message int, reason string) {
	if message < a.Answered() {
		a.Void(message)
		a.entries[a.messages[message].from].reason = a.keep([]byte(reason))
	}
}

// Truncate takes the answers about message n and all behind it back, as if they had not
// been given.
func (a *Answer) Truncate(n int) {
	a.messages = a.messages[:min(n, len(a.messages))]
	a.share = 0
	a.next = 0
	a.once = false
}

// Reason is why the message was rejected, or why its answer was voided by [Answer.Fail]. It is empty otherwise.
func (r Result) Reason() []byte {
	if r.entry == nil {
		return nil
	}
	return r.answer.cut(r.entry.reason)
}

// Changes are the parts in which message n of those that take the place of another
// differs from it.
func (r Result) Changes(n int) Parts { return r.answer.changeOf(r.entry, n).parts }

// Message is message n of those that take the place of original.
func (r Result) Message(n int, original Message) Message {
	r.Alter(n, &original)
	return original
}

// Alter makes m, which was answered, message n of those that take its place, and returns
// the parts that have changed. It is what Changes and Message do, without copies of m.
func (r *Result) Alter(n int, m *Message) Parts {
	c := r.answer.changeOf(r.entry, n)
	if c.parts&Subject != 0 {
		m.Subject = r.answer.cut(c.subject)
	}
	if c.parts&Reply != 0 {
		m.Reply = r.answer.cut(c.reply)
	}
	if c.parts&Header != 0 {
		m.Header = r.answer.cut(c.header)
	}
	if c.parts&Payload != 0 {
		m.Payload = r.answer.cut(c.payload)
	}
	return c.parts
}

func (a *Answer) changeOf(e *entry, n int) *changed { return &a.changes[e.changes.from+n] }

func (a *Answer) cut(s span) []byte { return a.bytes[s.from:s.to:s.to] }
