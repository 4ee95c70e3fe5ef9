package msgtrace

import (
	"bytes"
	"math/rand/v2"
	"net/textproto"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/internal/base/header"
)

// Headers of distributed tracing systems, in canonical form.
const (
	uberTrace   = "Uber-Trace-Id"
	uberContext = "Uberctx-"
	b3Sampled   = "X-B3-Sampled"
	b3Trace     = "X-B3-Traceid"
	b3Parent    = "X-B3-Parentspanid"
	b3Span      = "X-B3-Spanid"
	b3Single    = "B3"
	traceParent = "Traceparent"
	traceState  = "Tracestate"
)

// alwaysSample is the sampling percentage at which every request is measured.
const alwaysSample = 100

// SampleLatency decides whether to measure a request with this header block. It also returns the tracing headers
// that caused the decision, if any did.
func SampleLatency(l *exchange.Latency, block []byte) (cause Headers, ok bool) {
	if l.Sampling == alwaysSample || l.Sampling > 0 && rand.IntN(100) <= l.Sampling {
		return nil, true
	}
	h := canonicalHeaders(block)
	for _, decide := range []func(Headers) (verdict, []string){byUber, byB3Sampled, byB3Trace, byB3, byTraceParent} {
		if v, names := decide(h); v != undecided {
			return h.subset(names), v == measure
		}
	}
	return nil, false
}

// verdict is one tracing system's sampling decision.
type verdict uint8

const (
	undecided verdict = iota
	measure
	skip
)

func verdictOf(yes bool) verdict {
	if yes {
		return measure
	}
	return skip
}

func byUber(h Headers) (verdict, []string) {
	value, ok := h.lookup(uberTrace)
	if !ok {
		return undecided, nil
	}
	names := []string{uberTrace}
	for name := range h {
		if strings.HasPrefix(name, uberContext) {
			names = append(names, name)
		}
	}
	fields := strings.Split(value, ":")
	return verdictOf(len(fields) == 4 && len(fields[3]) <= 2 && oddHex(fields[3])), names
}

func byB3Sampled(h Headers) (verdict, []string) {
	value, ok := h.lookup(b3Sampled)
	if !ok || value != "0" && value != "1" {
		return undecided, nil
	}
	return verdictOf(value == "1"), []string{b3Sampled, b3Trace, b3Parent, b3Span}
}

func byB3Trace(h Headers) (verdict, []string) {
	if _, ok := h.lookup(b3Trace); !ok {
		return undecided, nil
	}
	return measure, []string{b3Trace, b3Parent, b3Span}
}

func byB3(h Headers) (verdict, []string) {
	value, ok := h.lookup(b3Single)
	if !ok {
		return undecided, nil
	}
	fields := strings.Split(value, "-")
	return verdictOf(value != "0" && (len(fields) < 3 || fields[2] != "0")), []string{b3Single}
}

func byTraceParent(h Headers) (verdict, []string) {
	value, ok := h.lookup(traceParent)
	if !ok {
		return undecided, nil
	}
	fields := strings.Split(value, "-")
	return verdictOf(len(fields) == 4 && oddHex(fields[3])), []string{traceParent, traceState}
}

// oddHex reports whether the lowest bit of a hexadecimal number is set.
func oddHex(text string) bool {
	n, err := strconv.ParseUint(text, 16, 8)
	return err == nil && n&1 == 1
}

// subset returns the named fields that are present.
func (h Headers) subset(names []string) Headers {
	out := make(Headers, len(names))
	for _, name := range names {
		if values := h[name]; values != nil {
			out[name] = values
		}
	}
	return out
}

// canonicalHeaders returns the fields of a block by their canonical MIME names.
func canonicalHeaders(block []byte) Headers {
	h := make(Headers)
	for name, value := range header.Fields(header.Terminated(block)) {
		key := textproto.CanonicalMIMEHeaderKey(string(name))
		h[key] = append(h[key], string(bytes.TrimSpace(value)))
	}
	return h
}
