package webhooks

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"
	"golang.org/x/net/http/httpguts"
)

// The headers of a request, spelled as Standard Webhooks and NATS do.
const (
	idHeader        = "webhook-id"
	timestampHeader = "webhook-timestamp"
	signatureHeader = "webhook-signature"
	subjectHeader   = "Nats-Subject"
	sequenceHeader  = "Nats-Sequence"
	// headerPrefix precedes the names of a message's headers, so that none can replace another header.
	headerPrefix = "Nats-Header-"
)

// event is what one request carries: a message, or a part of a split one.
type event struct {
	*nats.Msg
	id       string
	sequence uint64
}

// eventID returns the webhook-id of a part of a message. The message's time tells a recreated stream from the old one.
func eventID(from source, stored *nats.MsgMetadata, part int) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s %d %d %d", from.account, from.stream, from.consumer,
		stored.Sequence.Stream, stored.Timestamp.UnixNano(), part))
	return fmt.Sprintf("msg_%x", sum[:16])
}

// header describes the event. It leaves out what HTTP cannot carry.
func (e event) header() http.Header {
	h := make(http.Header, 8+len(e.Header))
	h["Content-Type"] = []string{"application/octet-stream"}
	h[idHeader] = []string{e.id}
	h[sequenceHeader] = []string{strconv.FormatUint(e.sequence, 10)}
	if httpguts.ValidHeaderFieldValue(e.Subject) {
		h[subjectHeader] = []string{e.Subject}
	}
	for name, values := range e.Header {
		for _, value := range values {
			if httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value) {
				h[headerPrefix+name] = append(h[headerPrefix+name], value)
			}
		}
	}
	for _, spelling := range []string{"content-type", "Content-type", "Content-Type"} { // the last one wins
		if types := h[headerPrefix+spelling]; len(types) > 0 && types[0] != "" {
			h["Content-Type"] = types[:1]
		}
	}
	return h
}

// isContinued reports whether a delivery is a part of a split message that other parts follow. The last number in its
// reply subject then has a leading zero.
func isContinued(reply string) bool {
	last := reply[strings.LastIndexByte(reply, '.')+1:]
	return len(last) > 1 && last[0] == '0' && strings.Trim(last, "0123456789") == ""
}
