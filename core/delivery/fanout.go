package delivery

import (
	"github.com/trellismq/trellis/core/netio/buffer"
	"github.com/trellismq/trellis/core/netio/outbox"
)

const (
	// maxRunMessages and maxRunBytes end a run, so that its frames stay in the processor's cache.
	maxRunMessages = 1024
	maxRunBytes    = 64 << 10
	// minDirectRun is the size in bytes from which a run's frames are written without being staged.
	minDirectRun = 16 << 10
)

// fanoutRun is consecutive messages on one subject with several plain destinations. They stay in the read buffer, and
// are encoded once per frame group instead of once per destination.
type fanoutRun struct {
	entry      *matchEntry // nil if there is no run; egressRun while the egress batch holds messages
	messages   []runMessage
	connection uint64 // that published the messages, or 0
	bytes      int
	scratch    *Message // nil until needed
	bufs       [1][]byte
}

// runMessage is the part of a message that follows the subject.
type runMessage struct {
	tail, reply, payload []byte
	headerSize           int
}

// egressRun marks that the source's egress batch holds messages. Like a run, they must be delivered before anything
// else is staged.
var egressRun matchEntry

// addToRun appends m to the current run, or starts a new one.
func (o *output) addToRun(e *matchEntry, m *Message) {
	r := &o.run
	if r.entry != e {
		o.endRun()
		r.entry, r.connection = e, m.Connection
	}
	r.messages = append(r.messages, runMessage{
		tail: m.Tail, reply: m.Reply, payload: m.Payload, headerSize: m.HeaderSize,
	})
	r.bytes += len(m.Payload) + len(m.Reply) + len(e.subject) + frameOverhead
	if len(r.messages) == maxRunMessages || r.bytes >= maxRunBytes {
		o.endRun()
	}
}

// endRun stages the messages of the current run or egress batch. To keep the order, it must precede other staging.
func (o *output) endRun() {
	if o.run.entry != nil {
		o.stageRun()
	}
}

// endFanoutRun is endRun before a scratch entry is reused. An egress batch refers to none, and may stay.
func (o *output) endFanoutRun() {
	if o.run.entry != &egressRun {
		o.endRun()
	}
}

func (o *output) stageRun() {
	r := &o.run
	e := r.entry
	r.entry = nil
	if e == &egressRun {
		o.egress.deliver()
		return
	}
	n := outbox.Traffic{Messages: int64(len(r.messages))}
	for i := range r.messages {
		n.Bytes += int64(len(r.messages[i].payload))
	}
	frames := buffer.New(r.bytes)
	for _, group := range e.frames {
		frames.B = o.appendRun(frames.B[:0], group[0], e)
		for _, d := range group {
			o.stageFrames(d, frames.B, n)
		}
	}
	frames.Free()
	r.messages, r.bytes = emptied(r.messages), 0
}

// appendRun appends the run's messages in the encoding of d's target.
func (o *output) appendRun(dst []byte, d *destination, e *matchEntry) []byte {
	if o.run.scratch == nil {
		o.run.scratch = new(Message)
	}
	m := o.run.scratch
	*m = Message{Account: e.account(o.from).name, Subject: e.subject, Connection: o.run.connection}
	for i := range o.run.messages {
		rm := &o.run.messages[i]
		m.Tail, m.Reply, m.Payload, m.HeaderSize = rm.tail, rm.reply, rm.payload, rm.headerSize
		dst = o.appendFrame(dst, d, m)
	}
	*m = Message{}
	return dst
}

// stageFrames adds the encoded run to the output for d.
func (o *output) stageFrames(d *destination, frames []byte, n outbox.Traffic) {
	st := d.staged
	o.countFor(d, n.Messages)
	if st.size == 0 && len(frames) >= minDirectRun {
		o.run.bufs[0] = frames
		o.recordSent(st.target, n)
		o.send(st, o.run.bufs[:], n)
		return
	}
	o.reserve(st, len(frames))
	st.traffic.Add(n)
	st.buf.B = append(st.buf.B, frames...)
	o.commit(st, len(frames))
}
