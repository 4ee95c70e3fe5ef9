package wire

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"

	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// PubAcks encodes the publish acknowledgements of one stream. It writes the JSON by hand because there is one
// acknowledgement per stored message.
type PubAcks struct {
	stream string // as a JSON string
	prefix string // of a positive acknowledgement, up to the sequence
}

// NewPubAcks returns the encoder for a stream. domain may be empty.
func NewPubAcks(stream, domain string) *PubAcks {
	a := &PubAcks{stream: quote(stream)}
	a.prefix = `{"stream":` + a.stream
	if domain != "" {
		a.prefix += `,"domain":` + quote(domain)
	}
	a.prefix += `,"seq":`
	return a
}

// Append appends the acknowledgement of a committed message: its sequence, or why it was rejected.
func (a *PubAcks) Append(dst []byte, m *engine.Message) []byte {
	if m.Outcome.Err != nil {
		return a.AppendError(dst, m.Outcome.Err)
	}
	dst = strconv.AppendUint(append(dst, a.prefix...), m.Outcome.Seq, 10)
	if m.Outcome.Receipt {
		dst = append(dst, `,"receipt":true`...)
	}
	if m.Outcome.Duplicate {
		dst = append(dst, `,"duplicate":true`...)
	} else if m.Deriver != nil && len(m.Body) > 0 { // a counter, whose body is {"val":"..."}
		dst = append(append(dst, ','), m.Body[1:len(m.Body)-1]...)
	}
	return append(dst, '}')
}

// AppendBatch appends the acknowledgement of a batch of count messages, the last of which has the stream sequence seq.
func (a *PubAcks) AppendBatch(dst []byte, seq uint64, id string, count uint64) []byte {
	dst = strconv.AppendUint(append(dst, a.prefix...), seq, 10)
	dst = append(dst, `,"batch":`+quote(id)+`,"count":`...)
	return append(strconv.AppendUint(dst, count, 10), '}')
}

// AppendError appends the response to a rejected message.
func (a *PubAcks) AppendError(dst []byte, err error) []byte {
	refusal := PublishError(err)
	dst = append(append(dst, `{"error":`...), MustMarshal(refusal)...)
	if r, ok := errors.AsType[rejection.Rejection](err); ok {
		dst = rejection.AppendKind(dst, refusal.Description, r.Kind)
	}
	dst = append(append(dst, `,"stream":`...), a.stream...)
	return append(dst, `,"seq":0}`...)
}

func quote(text string) string { return string(MustMarshal(text)) }

// MustMarshal encodes a value as JSON. It panics on failure, so the value must consist of plain data or have been
// encoded before.
func MustMarshal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("jetstream: cannot encode %T: %v", v, err))
	}
	return text
}
