package frame

import (
	"encoding/binary"
	"fmt"

	"github.com/trellismq/trellis/sdk/transform"
)

// answerHead is the size of the head of an answer: verdict, parts, flags, a byte that is zero, the share, and the lengths of four parts.
const answerHead = 4 + 4 + messageHead

// What the flags of an answer say.
const (
	flagOnce byte = 1 << iota // it holds for this message only
	flagMore                  // the next item is another message that takes the place of the same one
)

// failed is the verdict of an item that says why nothing behind it is answered.
const failed = 0xff

// maxReason is how much of an error's text is written.
const maxReason = 4096

// AppendAnswer appends a frame of answers: those that there are, and, if failure is not
// nil, why there are no more.
func AppendAnswer(b []byte, a *transform.Answer, failure error) []byte {
	start, count := len(b), 0
	b = begin(b, Answers, 0)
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
		b = appendItem(b, failed, 0, 0, 0, &transform.Message{Subject: []byte(reason[:min(len(reason), maxReason)])})
		count++
	}
	return end(b, start, count)
}

// appendResult appends an alternative.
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

// appendItem appends an item with the parts of m. Those of most messages are the subject alone.
func appendItem(b []byte, verdict transform.Verdict, parts transform.Parts, flags byte, share int, m *transform.Message) []byte {
	b = binary.LittleEndian.AppendUint64(b, uint64(verdict)|uint64(parts)<<8|uint64(flags)<<16|uint64(uint32(share))<<32)
	b = appendLengths(b, len(m.Subject), len(m.Reply), len(m.Header), len(m.Payload))
	b = append(b, m.Subject...)
	if len(m.Reply)+len(m.Header)+len(m.Payload) == 0 {
		return b
	}
	return append(append(append(b, m.Reply...), m.Header...), m.Payload...)
}

// FailureError is what a plugin said instead of an answer.
type FailureError struct{ Reason string }

func (e *FailureError) Error() string { return e.Reason }

// AnswerReader reads frames of answers. It keeps memory from one to the next; the zero
// AnswerReader is ready.
type AnswerReader struct{ changes []transform.Change }

// Read adds the answers of a frame to a. An *[Error] means that the frame is malformed, a
// *[FailureError] is what the plugin said; what stands before either is answered. Whether
// a driver may answer so is for [transform.Description.Check].
func (r *AnswerReader) Read(b []byte, a *transform.Answer) error {
	h, rest, err := open(b, Answers)
	if err != nil {
		return err
	}
	r.changes = r.changes[:0]
	for range h.Count {
		if err := r.item(&rest, a); err != nil {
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
		return rest.cutOff()
	}
	var m transform.Message
	if err := rest.parts(head[8:], &m); err != nil {
		return err
	}
	verdict, flags := transform.Verdict(head[0]), head[2]
	if flags&^(flagOnce|flagMore) != 0 || head[3] != 0 {
		return &Error{rest.at, "unknown flags"}
	}
	if verdict == failed {
		return &FailureError{string(m.Subject)}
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
		a.Reject(string(m.Subject))
	default:
		return &Error{rest.at, fmt.Sprintf("verdict %d", verdict)}
	}
	return nil
}

// changeable are the parts of a message that an answer can have others for.
const changeable = transform.Subject | transform.Reply | transform.Header | transform.Payload
