package transform

// Result is one alternative of the result for a message, as the caller of Transform reads it from an [Answer]. It is
// valid until the Answer is reused.
type Result struct {
	Verdict Verdict
	// Share is the fraction of messages that this alternative applies to, in parts of [Whole].
	Share int
	// Once means that the alternative applies to this message only; see [Answer.Once].
	Once bool
	// Messages is the number of replacement messages.
	Messages int

	answer  *Answer
	entry   *entry
	message int
}

// Answered returns how many messages, from the start of the batch, have a complete result.
func (a *Answer) Answered() int {
	if a.share != 0 {
		return len(a.messages) - 1 // the last message's alternatives are incomplete
	}
	return len(a.messages)
}

// Alternatives returns the number of alternatives for a message: usually 1, and 0 if the message has no result.
func (a *Answer) Alternatives(message int) int {
	if message >= a.Answered() {
		return 0
	}
	return a.messages[message].to - a.messages[message].from
}

// Result returns one alternative for a message, or the zero Result if the message has no result.
func (a *Answer) Result(message, alternative int) (r Result) {
	a.Read(message, alternative, &r)
	return r
}

// Read is like Result, but fills in r to avoid a copy.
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
	r.message = message
}

// Void discards the result and the publications for a message, leaving one alternative with the verdict Unanswered.
func (a *Answer) Void(message int) {
	if message < a.Answered() {
		first := a.messages[message].from
		a.entries[first] = entry{share: Whole}
		a.messages[message].to = first + 1
		a.voidPublications(message)
	}
}

// Fail is like Void, and records a reason that the publisher receives if the host rejects the message because of the
// failure. It is for the host; a transformer returns an error instead.
func (a *Answer) Fail(message int, reason string) {
	if message < a.Answered() {
		a.Void(message)
		a.entries[a.messages[message].from].reason = a.addReason(reason)
	}
}

// MarkTemporary says that the rejection or failure of a message has a cause that passes, such as a rate limit. A
// forward then waits, and does not give the message up. The mark does not leave a process plugin or a WASM guest.
func (a *Answer) MarkTemporary(message int) {
	for i := range a.Alternatives(message) {
		a.entries[a.messages[message].from+i].temporary = true
	}
}

// Truncate discards the results and publications for message n and all later messages.
func (a *Answer) Truncate(n int) {
	a.messages = a.messages[:min(n, len(a.messages))]
	a.publications = a.publications[:a.firstPublication(n)]
	a.share = 0
	a.next = 0
	a.once = false
}

// Reason returns the reason given to [Answer.Reject] or [Answer.Fail]. It is empty otherwise.
func (r Result) Reason() []byte {
	if r.entry == nil {
		return nil
	}
	return r.answer.bytesAt(r.entry.reason)
}

// Temporary reports whether [Answer.MarkTemporary] was called for the result.
func (r Result) Temporary() bool { return r.entry != nil && r.entry.temporary }

// Changes returns the parts in which replacement n differs from the original message.
func (r Result) Changes(n int) Parts { return r.answer.changeOf(r.entry, n).parts }

// Message returns replacement n of original.
func (r Result) Message(n int, original Message) Message {
	r.Alter(n, &original)
	return original
}

// Alter turns m, the original message, into replacement n, and returns the changed parts. It combines Changes and
// Message without copying m.
func (r *Result) Alter(n int, m *Message) Parts {
	c := r.answer.changeOf(r.entry, n)
	if c.parts&Subject != 0 {
		m.Subject = r.answer.bytesAt(c.subject)
	}
	if c.parts&Reply != 0 {
		m.Reply = r.answer.bytesAt(c.reply)
	}
	if c.parts&Header != 0 {
		m.Header = r.answer.bytesAt(c.header)
	}
	if c.parts&Payload != 0 {
		m.Payload = r.answer.bytesAt(c.payload)
	}
	return c.parts
}

func (a *Answer) changeOf(e *entry, n int) *replacement { return &a.changes[e.changes.from+n] }

func (a *Answer) bytesAt(s span) []byte { return a.bytes[s.from:s.to:s.to] }
