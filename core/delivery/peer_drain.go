package delivery

// MessageKinds is a set of the kinds of messages that a stream may be waiting for.
type MessageKinds uint32

// The kinds.
const (
	PlainPublishes MessageKinds = 1 << iota
	Requests
)

// NoteMessage records the kind of a message that crosses the connection. It leaves out responses, and the system
// account, in which the servers repeat what gets lost.
func (p *Peer) NoteMessage(account string, m *Message) {
	kind := PlainPublishes
	if len(m.Reply) > 0 {
		kind = Requests
	}
	isNew := MessageKinds(p.noted.Load())&kind == 0
	if isNew && !isReplySubject(m.Subject) && !p.IsSystem(account) {
		p.noted.Or(uint32(kind))
	}
}

// TakeNoted returns what NoteMessage has recorded since the last call.
func (p *Peer) TakeNoted() MessageKinds { return MessageKinds(p.noted.Swap(0)) }
