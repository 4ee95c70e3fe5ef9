package broker

import (
	"encoding/binary"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio/outbox"
)

// While more messages wait, a service receives this many messages or bytes before Drained is called. One chunk of its
// queue would hold only a few large messages.
const (
	minBatchMessages = 64
	minBatchBytes    = 192 << 10
)

// inbox is the transport of a service. Unless the service never blocks, it takes nothing directly, so that the
// service's code runs on the writer goroutine of its outbox.
type inbox struct {
	target  *delivery.Target
	handle  func(m *Message)
	drained func()       // may be nil
	pending func() int64 // returns the bytes in the outbox
	direct  bool         // see ServiceOptions.NonBlocking

	partial []byte         // a frame cut by the end of a chunk
	batch   outbox.Traffic // handled since drained was called
	ingest  uint32         // of those messages, if the service is a stream; see delivery.Message
	message Message        // scratch
	closed  atomic.Bool
	handled atomic.Int64 // messages that the service has got
}

// TryWrite implements [Transport].
func (in *inbox) TryWrite(bufs [][]byte) (int, error) {
	if !in.direct {
		return 0, nil
	}
	return in.Write(bufs)
}

// Write implements [Transport].
func (in *inbox) Write(bufs [][]byte) (int, error) {
	total := 0
	for _, b := range bufs {
		total += len(b)
		rest := in.handleFrames(in.completePartial(b))
		in.partial = append(in.partial, rest...)
	}
	if in.drained == nil || in.closed.Load() {
		return total, nil
	}
	behind := in.pending() > int64(total) // the outbox still counts this write
	if !behind || in.batch.Messages >= minBatchMessages || in.batch.Bytes >= minBatchBytes {
		in.endBatch()
	}
	return total, nil
}

func (in *inbox) endBatch() {
	messages := in.batch.Messages
	in.batch = outbox.Traffic{}
	in.drained()
	if in.ingest != 0 {
		in.target.EndIngest(messages)
	}
}

// enterGeneration precedes a frame. A stream's batch has only messages for the same ingest transforms.
func (in *inbox) enterGeneration(frame []byte) {
	ingest := binary.LittleEndian.Uint32(frame[ingestOffset:])
	if ingest == in.ingest || !in.target.IsStream() {
		return
	}
	if in.batch.Messages > 0 && in.drained != nil {
		in.endBatch()
	}
	in.ingest = ingest
	in.target.BeginIngest(ingest)
}

// Interrupt implements [Transport].
func (in *inbox) Interrupt() { in.closed.Store(true) }

// completePartial handles the partial frame once b supplies its end, and returns the rest of b.
func (in *inbox) completePartial(b []byte) []byte {
	for len(in.partial) > 0 && len(b) > 0 && !in.closed.Load() {
		missing := frameHeaderSize - len(in.partial)
		if missing <= 0 {
			missing = readLengths(in.partial).frameSize() - len(in.partial)
		}
		n := min(missing, len(b))
		in.partial, b = append(in.partial, b[:n]...), b[n:]
		if len(in.handleFrames(in.partial)) == 0 {
			in.partial = in.partial[:0]
		}
	}
	return b
}

// handleFrames handles the complete frames at the start of b, and returns the rest.
func (in *inbox) handleFrames(b []byte) []byte {
	for len(b) > 0 && !in.closed.Load() {
		n := readFrame(b, &in.message)
		if n == 0 {
			break
		}
		in.enterGeneration(b)
		in.handled.Add(1)
		in.handle(&in.message)
		in.batch.Add(outbox.Traffic{Messages: 1, Bytes: int64(n)})
		b = b[n:]
	}
	in.message = Message{Account: in.message.Account} // an idle service must not keep the sender's buffer alive
	return b
}

// inboxFramer encodes messages for services: the tag, the connection ID, the ingest generation and five lengths,
// little-endian, and then account, subject, reply, payload and CRLF.
type inboxFramer struct{}

const (
	tagSize         = 4
	ingestOffset    = tagSize + 8
	lengthsOffset   = ingestOffset + 4
	frameHeaderSize = lengthsOffset + 5*4
)

// AppendFrame implements [delivery.Framer].
func (inboxFramer) AppendFrame(dst, key []byte, m *delivery.Message) []byte {
	var tag [tagSize]byte
	copy(tag[:], key)
	dst = binary.LittleEndian.AppendUint64(append(dst, tag[:]...), m.Connection)
	dst = binary.LittleEndian.AppendUint32(dst, m.Ingest)
	for _, n := range [...]int{len(m.Account), len(m.Subject), len(m.Reply), m.HeaderSize, len(m.Payload)} {
		dst = binary.LittleEndian.AppendUint32(dst, uint32(n))
	}
	dst = append(dst, m.Account...)
	dst = append(dst, m.Subject...)
	dst = append(dst, m.Reply...)
	dst = append(dst, m.Payload...)
	return append(dst, '\r', '\n')
}

// frameLengths are the lengths in a frame's header, in bytes.
type frameLengths struct{ account, subject, reply, header, payload int }

func readLengths(frame []byte) frameLengths {
	at := func(i int) int { return int(binary.LittleEndian.Uint32(frame[lengthsOffset+4*i:])) }
	return frameLengths{at(0), at(1), at(2), at(3), at(4)}
}

func (n frameLengths) frameSize() int {
	return frameHeaderSize + n.account + n.subject + n.reply + n.payload + 2
}

// readFrame decodes the frame at the start of b into m, and returns its size, or 0 if it is incomplete. It reuses the
// account name in m if that is unchanged.
func readFrame(b []byte, m *Message) int {
	if len(b) < frameHeaderSize {
		return 0
	}
	n := readLengths(b)
	if len(b) < n.frameSize() {
		return 0
	}
	m.Tag, m.Connection = binary.LittleEndian.Uint32(b), binary.LittleEndian.Uint64(b[tagSize:])
	at := frameHeaderSize
	next := func(size int) []byte {
		at += size
		return b[at-size : at]
	}
	if account := next(n.account); string(account) != m.Account {
		m.Account = string(account)
	}
	m.Subject, m.Reply = next(n.subject), next(n.reply)
	m.HeaderSize, m.Payload = n.header, next(n.payload)
	return n.frameSize()
}
