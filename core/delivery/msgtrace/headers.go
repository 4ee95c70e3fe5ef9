package msgtrace

import (
	"bytes"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
)

// Headers that request a trace.
const (
	DestHeader   = "Nats-Trace-Dest"
	OriginHeader = "Nats-Trace-Origin-Account"
	HopHeader    = "Nats-Trace-Hop"
	OnlyHeader   = "Nats-Trace-Only"
	// ChangesHeader asks whether transforms would change a message that is only traced. Such a trace of changes also
	// runs the ingest transforms. It skips the transforms that keep subject and payload, if their calls have effects.
	// Since those may be guards, and a sender may lack the right to other traces, it shows only the transforms and
	// streams of its own account, and each subject as its [Digest]. Of the message's header, it quotes only the hop.
	ChangesHeader = "Nats-Trace-Changes"
	acceptHeader  = "Accept-Encoding"
)

// Disabled is the value of DestHeader in a message that no server may trace.
const Disabled = "trace disabled"

// MayRequest is a quick check whether a header block may request a trace. external says whether the W3C traceparent
// header counts.
func MayRequest(block []byte, external bool) bool {
	rest, ok := strings.CutPrefix(subject.View(block), header.VersionLine)
	return ok && (strings.Contains(rest, DestHeader) || external && header.GetFold(block, traceParent) != nil)
}

// Headers holds the fields of a message that have a name and a value.
type Headers map[string][]string

// ParseHeaders reads a header block. It ignores an unterminated last line.
func ParseHeaders(block []byte) Headers {
	h := make(Headers)
	for name, value := range header.Fields(header.Terminated(block)) {
		if value = bytes.TrimSpace(value); len(name) > 0 && len(value) > 0 {
			h[string(name)] = append(h[string(name)], string(value))
		}
	}
	return h
}

// Get returns the first value of a field, or "".
func (h Headers) Get(name string) string {
	value, _ := h.lookup(name)
	return value
}

func (h Headers) lookup(name string) (string, bool) {
	if values := h[name]; len(values) > 0 {
		return values[0], true
	}
	return "", false
}

// TraceOnly reports whether the message is to be traced but not delivered.
func (h Headers) TraceOnly() bool {
	switch strings.ToLower(h.Get(OnlyHeader)) {
	case "1", "true", "on":
		return true
	}
	return false
}

// OnlyChanges reports whether the message is only traced, and has [ChangesHeader].
func (h Headers) OnlyChanges() bool { return h.TraceOnly() && h.Get(ChangesHeader) != "" }

// External reports whether a traceparent header has its sampled flag set.
func (h Headers) External() bool {
	for name, values := range h {
		for _, value := range values {
			if strings.EqualFold(name, traceParent) && isSampled(value) {
				return true
			}
		}
	}
	return false
}

// isSampled reports whether a traceparent value has its sampled flag set.
func isSampled(value string) bool {
	fields := strings.Split(value, "-")
	return len(fields) == 4 && len(fields[3]) == 2 && oddHex(fields[3])
}
