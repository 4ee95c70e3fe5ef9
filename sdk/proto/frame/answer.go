package frame

import (
	"encoding/binary"
	"fmt"

	"github.com/trellismq/trellis/sdk/transform"
)

// answerHead is the size of an answer item's head: verdict, parts, flags, a zero byte, the share, and the lengths of
// the four parts.
const answerHead = 4 + 4 + messageHead

// The flags of an answer item.
const (
	flagOnce byte = 1 << iota // the result applies to this message only
	flagMore                  // the next item is another replacement for the same message
)

// verdictFailed marks an item that carries an error. The remaining messages have no results.
const verdictFailed = 0xff

// verdictPublish marks an item that carries a publication, and is no result. In place of the parts it has the QoS, and
// in place of the share the index of its message in the frame of messages. Its only flag is flagRetain.
const verdictPublish = 0xfe

const flagRetain byte = 1

// maxReason is the length in bytes at which an error's text is truncated.
const maxReason = 4096

// AppendAnswer appends a frame with the results in a. If failure is not nil, a final item reports it as the reason why
// the remaining messages have no results.
func AppendAnswer(b []byte, a *transform.Answer, failure error) []byte {
	start, count := len(b), 0
	b = begin(b, Answers, 0)
	if a.Publishes() {
		for message, p := range a.Publications() {
			b = appendPublication(b, message, &p)
			count++
		}
	}
	var r transform.Result
	for i := range a.Answered() {
		for j := range a.Alternatives(i) {
			a.Read(i, j, &r)
			b = appendResult(b, &r)
			count += max(r.Messages, 1)
		}
	}
	if failure != nil {
		reason := failure.Error()
		reason = reason[:min(len(reason), maxReason)]
		b = appendItem(b, verdictFailed, 0, 0, 0, &transform.Message{Subject: []byte(reason)})
		count++
	}
	return end(b, start, count)
}

func appendPublication(b []byte, message int, p *transform.Publication) []byte {
	var flags byte
	if p.Retain {
		flags = flagRetain
	}
	m := transform.Message{Subject: p.Subject, Header: p.Header, Payload: p.Payload}
	return appendItem(b, verdictPublish, transform.Parts(p.QoS), flags, message, &m)
}

// appendResult appends the items of one alternative.
func appendResult(b []byte, r *transform.Result) []byte {
	var flags byte
	if r.Once {
		flags = flagOnce
	}
	if r.Verdict != transform.Replaced {
		return appendItem(b, r.Verdict, 0, flags, r.Share, &transform.Message{Subject: r.Reason()})
	}
	for n := range r.Messages {
		more := flags
		if n < r.Messages-1 {
			more |= flagMore
		}
		var m transform.Message
		parts := r.Alter(n, &m)
		b = appendItem(b, r.Verdict, parts, more, r.Share, &m)
	}
	return b
}

// appendItem appends an item with the parts of m. Most items have only a subject.
func appendItem(
	b []byte, verdict transform.Verdict, parts transform.Parts, flags byte, share int, m *transform.Message,
) []byte {
	head := uint64(verdict) | uint64(parts)<<8 | uint64(flags)<<16 | uint64(uint32(share))<<32
	b = binary.LittleEndian.AppendUint64(b, head)
	b = appendLengths(b, len(m.Subject), len(m.Reply), len(m.Header), len(m.Payload))
	b = append(b, m.Subject...)
	if len(m.Reply)+len(m.Header)+len(m.Payload) == 0 {
		return b
	}
	return append(append(append(b, m.Reply...), m.Header...), m.Payload...)
}

// FailureError is an error that a plugin reported in a frame of answers.
type FailureError struct{ Reason string }

func (e *FailureError) Error() string { return e.Reason }

// AnswerReader decodes frames of answers, and reuses its memory between frames. The zero AnswerReader is ready to use.
type AnswerReader struct {
	changes []transform.Change
	first   int // the index in the answer of the frame's first message
	// published is the index in the frame of the message that the latest publication is about.
	published int
}

// Read adds the results in a frame to a. It returns an *[Error] if the frame is malformed, and a *[FailureError] if the
// plugin reported an error. In both cases a keeps the results before the error. Read does not check the results against
// the driver's description; [transform.Description.Check] does.
func (r *AnswerReader) Read(b []byte, a *transform.Answer) error {
	h, rest, err := open(b, Answers)
	if err != nil {
		return err
	}
	r.changes = r.changes[:0]
	r.first = a.Answered()
	r.published = 0
	for range h.Count {
		if err := r.item(&rest, a); err != nil {
			if a.Publishes() { // the messages without a result may be passed again
				a.Truncate(a.Answered())
			}
			return err
		}
	}
	if len(r.changes) > 0 {
		return &Error{rest.at, "fewer messages than declared"}
	}
	return rest.finish()
}

// item reads the next item and adds the answer that it completes.
func (r *AnswerReader) item(rest *items, a *transform.Answer) error {
	head := rest.head(answerHead)
	if head == nil {
		return rest.truncated()
	}
	var m transform.Message
	if err := rest.parts(head[8:], &m); err != nil {
		return err
	}
	verdict, flags := transform.Verdict(head[0]), head[2]
	if verdict == verdictPublish {
		return r.publication(rest, head, &m, a)
	}
	if flags&^(flagOnce|flagMore) != 0 || head[3] != 0 {
		return &Error{rest.at, "unknown flags"}
	}
	if verdict == verdictFailed {
		return &FailureError{reasonOf(&m)}
	}
	if verdict != transform.Replaced && (len(r.changes) > 0 || flags&flagMore != 0) {
		return &Error{rest.at, "replacement message is truncated"}
	}
	if verdict == transform.Unanswered {
		a.Skip()
		return nil
	}
	parts := transform.Parts(head[1])
	if verdict == transform.Replaced {
		if parts&^changeable != 0 {
			return &Error{rest.at, fmt.Sprintf("%s cannot be changed", parts&^changeable)}
		}
		if flags&flagMore != 0 || len(r.changes) > 0 {
			r.changes = append(r.changes, transform.ChangeOf(parts, &m))
		}
		if flags&flagMore != 0 {
			return nil
		}
	}
	a.Share(int(int32(binary.LittleEndian.Uint32(head[4:]))))
	if flags&flagOnce != 0 {
		a.Once()
	}
	switch verdict {
	case transform.Unchanged:
		a.Keep()
	case transform.Replaced:
		if len(r.changes) == 0 {
			a.Alter(parts, &m)
			break
		}
		a.Replace(r.changes...)
		r.changes = r.changes[:0]
	case transform.Dropped:
		a.Drop()
	case transform.Rejected:
		a.Reject(reasonOf(&m))
	default:
		return &Error{rest.at, fmt.Sprintf("verdict %d", verdict)}
	}
	return nil
}

// publication adds the publication in an item.
func (r *AnswerReader) publication(rest *items, head []byte, m *transform.Message, a *transform.Answer) error {
	message := int(int32(binary.LittleEndian.Uint32(head[4:])))
	switch {
	case head[2]&^flagRetain != 0 || head[3] != 0:
		return &Error{rest.at, "unknown flags"}
	case len(m.Reply) > 0:
		return &Error{rest.at, "a publication has a reply subject"}
	case message < r.published:
		return &Error{rest.at, "publications are not in the order of their messages"}
	}
	r.published = message
	a.Publish(r.first+message, transform.Publication{
		Subject: m.Subject, Header: m.Header, Payload: m.Payload, QoS: head[1], Retain: head[2] == flagRetain,
	})
	return nil
}

// reasonOf returns the text of an item, which a plugin may have made longer than maxReason.
func reasonOf(m *transform.Message) string { return string(m.Subject[:min(len(m.Subject), maxReason)]) }

// changeable are the message parts that a result can replace.
const changeable = transform.Subject | transform.Reply | transform.Header | transform.Payload
