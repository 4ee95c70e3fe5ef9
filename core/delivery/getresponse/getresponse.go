package getresponse

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/core/delivery/withheld"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// Form is the layout of a response.
type Form byte

// The forms. In a mark, a lower-case letter stands for a request with no_hdr.
const (
	Direct Form = 'D' // the only response to a direct get
	Batch  Form = 'B' // one of the responses to a direct get of several messages
	API    Form = 'A' // the JSON response to STREAM.MSG.GET
)

const (
	// markPrefix is below "$JS.ACK.", because clients may not use such replies, and imports pass them on unchanged.
	markPrefix = "$JS.ACK.get"
	lowerCase  = 'a' - 'A'

	locationStart = "\r\nNats-Stream: "
	subjectField  = "\r\nNats-Subject: "
	emptyHeader   = "NATS/1.0\r\n\r\n"
)

// AppendMark appends the reply subject that marks a response.
func AppendMark(dst []byte, form Form, noHeaders bool) []byte {
	if noHeaders {
		form += lowerCase
	}
	return append(append(dst, markPrefix...), byte(form))
}

// IsMark reports whether a reply subject marks a response.
func IsMark(reply []byte) bool {
	return len(reply) == len(markPrefix)+1 && string(reply[:len(markPrefix)]) == markPrefix
}

func formOf(mark []byte) Form { return Form(mark[len(markPrefix)] &^ lowerCase) }

// DeclinesHeaders reports whether the response with this mark needs [WithoutHeaders].
func DeclinesHeaders(mark []byte) bool { return mark[len(markPrefix)]&lowerCase != 0 }

// WithoutHeaders returns the body of a response for a request with no_hdr. Such a response has no header block.
func WithoutHeaders(mark, body []byte) []byte {
	var document apiResponse
	if formOf(mark) != API || json.Unmarshal(body, &document) != nil || document.Message == nil {
		return body
	}
	document.Message.Header = nil
	return document.encode()
}

type apiResponse struct {
	Type    string      `json:"type"`
	Error   *apiError   `json:"error,omitempty"`
	Message *apiMessage `json:"message,omitempty"`
}

type apiError struct {
	Status      int    `json:"code"`
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

type apiMessage struct {
	Subject string `json:"subject"`
	Seq     uint64 `json:"seq"`
	Header  []byte `json:"hdrs,omitempty"`
	Data    []byte `json:"data,omitempty"`
	Time    string `json:"time"`
}

func (r *apiResponse) encode() []byte {
	text, _ := json.Marshal(r) // strings, numbers and bytes always encode
	return text
}

// Response is a parsed response. It refers to the memory that it was parsed from.
type Response struct {
	// Stored is the message as the stream holds it.
	Stored transform.Message

	form     Form
	document apiResponse
	// The header fields that a direct get adds, before and after the value of Nats-Subject.
	beforeSubject, afterSubject []byte
}

// Parse returns the response with this mark, header block and body, or nil if it holds no stored message.
func Parse(mark, block, body []byte) *Response {
	r := &Response{form: formOf(mark)}
	if r.form == API {
		if json.Unmarshal(body, &r.document) != nil || r.document.Message == nil {
			return nil
		}
		m := r.document.Message
		r.Stored = transform.Message{Subject: []byte(m.Subject), Header: m.Header, Payload: m.Data}
		return r
	}
	start := bytes.LastIndex(block, []byte(locationStart)) // the stored headers may have the same names
	if start < 0 {
		return nil
	}
	at := bytes.Index(block[start:], []byte(subjectField))
	if at < 0 {
		return nil
	}
	at += start + len(subjectField)
	size := bytes.Index(block[at:], []byte("\r\n"))
	if size <= 0 {
		return nil
	}
	r.beforeSubject = block[start+len("\r\n") : at]
	r.afterSubject = block[at+size:]
	r.Stored = transform.Message{Subject: block[at : at+size], Payload: body}
	if stored := append(block[:start:start], "\r\n\r\n"...); string(stored) != emptyHeader {
		r.Stored.Header = stored
	}
	return r
}

// Single reports whether the requester expects only one message.
func (r *Response) Single() bool { return r.form != Batch }

// With returns the header block and body of the response with m in place of the stored message.
func (r *Response) With(m *transform.Message) (block, body []byte) {
	if r.form == API {
		message := *r.document.Message
		message.Subject, message.Header, message.Data = string(m.Subject), m.Header, m.Payload
		return nil, (&apiResponse{Type: r.document.Type, Message: &message}).encode()
	}
	w := header.Extend(nil, m.Header)
	block = bytes.TrimSuffix(w.End(), []byte("\r\n"))
	return append(append(append(block, r.beforeSubject...), m.Subject...), r.afterSubject...), m.Payload
}

// Refusal returns the header block and body that replace a withheld response. Both are nil if a batch omits it.
func (r *Response) Refusal(report *withheld.Report) (block, body []byte) {
	const noMessageFound, streamError = 10037, 10051
	failure, status := apiError{500, streamError, report.Reason}, "500 "+report.Reason
	switch {
	case report.Cause == withheld.Failed:
	case r.form == Batch:
		return nil, nil
	case report.Cause == withheld.Rejected:
		failure.Status, status = 403, "403 "+report.Reason
	default:
		failure, status = apiError{404, noMessageFound, "no message found"}, "404 Message Not Found"
	}
	if r.form == API {
		return nil, (&apiResponse{Type: r.document.Type, Error: &failure}).encode()
	}
	return header.AppendStatus(nil, status), nil
}
