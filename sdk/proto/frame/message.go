package frame

import (
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// messageHead is the size of a message's head: the lengths of its four parts.
const messageHead = 4 * 4

// BatchSize returns the size in bytes of the frame that [AppendBatch] appends.
func BatchSize(b *transform.Batch) int {
	size := HeaderSize + messageHead + len(b.Account) + len(b.Connection) + len(b.Subscriber)
	size += contextSize(b.Publisher)
	for i := range b.Messages {
		size += MessageSize(&b.Messages[i])
	}
	return size
}

// MessageSize returns the number of bytes that a message adds to a frame.
func MessageSize(m *transform.Message) int {
	return messageHead + len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload)
}

// AppendBatch appends a frame of messages. The first item describes the batch: it has the account, the connection type
// and the subscriber in place of subject, reply and header, and the publisher in its payload.
func AppendBatch(b []byte, batch *transform.Batch) []byte {
	start := len(b)
	b = begin(b, Messages, uint16(batch.Hook))
	b = appendLengths(b, len(batch.Account), len(batch.Connection), len(batch.Subscriber), contextSize(batch.Publisher))
	b = append(b, batch.Account...)
	b = append(b, batch.Connection...)
	b = append(b, batch.Subscriber...)
	b = appendContext(b, batch.Publisher)
	for i := range batch.Messages {
		m := &batch.Messages[i]
		b = appendLengths(b, len(m.Subject), len(m.Reply), len(m.Header), len(m.Payload))
		b = append(b, m.Subject...)
		if len(m.Reply) > 0 {
			b = append(b, m.Reply...)
		}
		if len(m.Header) > 0 {
			b = append(b, m.Header...)
		}
		if len(m.Payload) > 0 {
			b = append(b, m.Payload...)
		}
	}
	return end(b, start, 1+len(batch.Messages))
}

func appendLengths(b []byte, first, second, third, fourth int) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(uint32(first))|uint64(second)<<32)
	return binary.LittleEndian.AppendUint64(b, uint64(uint32(third))|uint64(fourth)<<32)
}

// ReadBatch decodes a frame of messages into batch, and reuses its memory. The messages point into the frame.
func ReadBatch(b []byte, batch *transform.Batch) error {
	h, rest, err := open(b, Messages)
	if err != nil {
		return err
	}
	if h.Count < 2 {
		return &Error{8, "no messages"}
	}
	var own transform.Message
	if err := rest.message(&own); err != nil {
		return err
	}
	batch.Hook = transform.Hooks(h.Call)
	if string(own.Subject) != batch.Account {
		batch.Account = string(own.Subject)
	}
	if string(own.Reply) != string(batch.Connection) {
		batch.Connection = auth.ConnectionType(own.Reply)
	}
	if string(own.Header) != batch.Subscriber {
		batch.Subscriber = string(own.Header)
	}
	batch.Publisher, err = readContext(own.Payload)
	if err != nil {
		return err
	}
	batch.Messages = batch.Messages[:0]
	if n := rest.maxCount(h.Count-1, messageHead); cap(batch.Messages) < n {
		batch.Messages = make([]transform.Message, 0, n)
	}
	for range h.Count - 1 {
		var m transform.Message
		if err := rest.message(&m); err != nil {
			return err
		}
		batch.Messages = append(batch.Messages, m)
	}
	return rest.finish()
}

func (i *items) message(m *transform.Message) error {
	head := i.head(messageHead)
	if head == nil {
		return i.truncated()
	}
	return i.parts(head, m)
}

// parts reads the four parts of a message, whose lengths are given.
func (i *items) parts(lengths []byte, m *transform.Message) error {
	subject := length(lengths)
	reply := length(lengths[4:])
	header := length(lengths[8:])
	payload := length(lengths[12:])
	if !i.has(subject + reply + header + payload) {
		return i.truncated()
	}
	m.Subject = i.part(subject)
	m.Reply = i.part(reply)
	m.Header = i.part(header)
	m.Payload = i.part(payload)
	return nil
}
