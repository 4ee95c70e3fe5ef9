package errorreply

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/internal/base/rejection"
)

// Rejection returns the response to a request on the subject name that a transform has rejected. The body does
// not depend on a stream being known here: one may be behind an import, another server or a later transform.
// JetStream clients ignore the status of a publish response, and read only its body.
func Rejection(name []byte, detail string, kind rejection.Kind) (payload []byte, headerSize int) {
	detail = strings.Join(strings.FieldsFunc(detail, printable.IsControl), " ")
	const code = "403"
	w := header.NewStatus(nil, code+" "+detail)
	if asksForStoredMessages(name) {
		payload = w.End()
		return payload, len(payload)
	}
	w.Add("Nats-Service-Error", detail) // the callers of services read only these two
	w.Add("Nats-Service-Error-Code", code)
	block := w.End()
	return rejection.AppendAck(block, detail, kind), len(block)
}

// asksForStoredMessages reports whether name is the subject of a pull or a direct get, under any API prefix. Clients
// take every response to those that has a body for a stored message.
func asksForStoredMessages(name []byte) bool {
	return bytes.Contains(name, []byte(".CONSUMER.MSG.NEXT.")) || bytes.Contains(name, []byte(".DIRECT.GET."))
}

// TooLarge returns the header block of the response to a request that another server cannot take.
func TooLarge(cause string) []byte { return header.AppendStatus(nil, "413 "+cause) }

// apiResponsePrefix begins every response of the JetStream API.
const apiResponsePrefix = `{"type":"io.nats.jetstream.api.`

// IsAPIResponse reports whether a message body is a response of the JetStream API.
func IsAPIResponse(body []byte) bool { return bytes.HasPrefix(body, []byte(apiResponsePrefix)) }

// IsResponse reports whether a message without a reply subject is recognisable as a response. Its responder may be on
// another server, so only the message itself can tell. An error must not take the place of any other message, which
// might be stored.
func IsResponse(name, block, body []byte) bool {
	directGet := header.Has(block, "Nats-Time-Stamp") && !header.Has(block, "Nats-Last-Sequence") // unlike a republish
	return directGet || IsAPIResponse(body) || header.HasPrefix(name, "_INBOX.", replypath.ImportPrefix)
}

// InPlaceOf returns the error that replaces a response which another server cannot take.
func InPlaceOf(response []byte, cause string) (block, body []byte) {
	const maxType = 100
	rest, isAPI := bytes.CutPrefix(response, []byte(apiResponsePrefix))
	name, _, found := bytes.Cut(rest[:min(len(rest), maxType)], []byte{'"'})
	if !isAPI || !found {
		return TooLarge(cause), nil
	}
	return nil, fmt.Appendf(nil, `%s%s","error":{"code":400,"err_code":10054,"description":%q}}`,
		apiResponsePrefix, name, cause)
}
