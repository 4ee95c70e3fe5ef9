package delivery

import (
	"cmp"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/internal/base/accounthash"
)

// responseMapping leads from the reply subject that a service was given back to the requester's own.
type responseMapping struct {
	dispatcher *Dispatcher
	exporter   *Account
	subject    string // in exporter
	requester  *Account
	reply      string // in requester
	export     *exchange.Export
	latency    *latency.Measurement // nil if the request is not measured
	expiry     clock.Timer
	// collect, if not nil, takes the response in place of a requester.
	collect func(*output, *Message)
}

// responseTable holds an account's response mappings by subject.
type responseTable struct {
	mu       sync.Mutex
	mappings map[string]*responseMapping
}

func (t *responseTable) find(subject []byte) *responseMapping {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mappings[string(subject)]
}

// add reports false if the subject is in use.
func (t *responseTable) add(r *responseMapping) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mappings[r.subject] != nil {
		return false
	}
	if t.mappings == nil {
		t.mappings = make(map[string]*responseMapping)
	}
	t.mappings[r.subject] = r
	return true
}

// remove reports whether r was present.
func (t *responseTable) remove(r *responseMapping) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mappings[r.subject] != r {
		return false
	}
	delete(t.mappings, r.subject)
	return true
}

// mapResponse registers a response mapping for the request m.
func (im *importer) mapResponse(route *serviceRoute, m *Message, ms *latency.Measurement) *responseMapping {
	d := im.from.dispatcher
	r := &responseMapping{
		dispatcher: d, exporter: route.service.exporter, requester: route.from, reply: string(m.Reply),
		export: route.service.Export, latency: ms,
	}
	r.register()
	return r
}

// mapReply registers a mapping in the opposite direction, for the reply subject of a response. What comes back on it
// is a response too, with the export's limits.
func (r *responseMapping) mapReply(reply []byte) *responseMapping {
	back := &responseMapping{
		dispatcher: r.dispatcher, exporter: r.requester, requester: r.exporter, reply: string(reply), export: r.export,
	}
	back.register()
	return back
}

// register gives the mapping a subject and starts its timer.
func (r *responseMapping) register() {
	r.exporter.announceResponses()
	for added := false; !added; added = r.exporter.responses.add(r) {
		r.subject = r.dispatcher.newReplySubject(r.exporter, r.latency != nil) + marker.FastBatchTokens(r.reply)
	}
	if r.latency != nil {
		r.requester.measured.add(r)
	}
	r.extend()
}

// extend restarts the export's response threshold.
func (r *responseMapping) extend() {
	threshold := cmp.Or(r.export.Threshold, exchange.DefaultThreshold)
	r.dispatcher.config.Clock.Arm(&r.expiry, threshold, func(time.Time) { r.finish(latency.ServiceTimeout, nil) })
}

// finish removes the mapping, and publishes the metric of a measured request.
func (r *responseMapping) finish(status latency.Status, responder *requestinfo.Info) {
	if r.release() {
		r.latency.Publish(status, responder)
	}
}

// release removes the mapping, and reports whether it was present.
func (r *responseMapping) release() bool {
	if !r.exporter.responses.remove(r) {
		return false
	}
	r.dispatcher.config.Clock.Stop(&r.expiry)
	if r.latency != nil {
		r.requester.measured.remove(r)
	}
	return true
}

const (
	base62      = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
	tokenLength = 6
)

// newReplySubject returns a random reply subject for a service of exporter.
func (d *Dispatcher) newReplySubject(exporter *Account, measured bool) string {
	name := append(make([]byte, 0, 48), responsePrefix...)
	name = appendToken(append(append(name, exporter.replyToken...), '.'))
	if measured {
		name = append(append(name, '.'), d.latency.ReplySuffix()...)
	}
	return string(name)
}

// appendToken appends a random subject token.
func appendToken(dst []byte) []byte {
	n := rand.Uint64()
	for range tokenLength {
		dst = append(dst, base62[n%uint64(len(base62))])
		n /= uint64(len(base62))
	}
	return dst
}

// ShortHash returns the eight-character hash that NATS uses for the name of a server or account.
func ShortHash(name string) string { return accounthash.Of(name) }
