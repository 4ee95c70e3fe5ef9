package transforms

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// quarantineLogInterval is the minimum time between two log lines about a transform's quarantined messages.
	quarantineLogInterval = time.Second
	// Limits on the quarantine of each transform. The latest message is always kept, whatever its size.
	quarantineMessages, quarantineBytes = 64, 4 << 20
)

// Quarantined is a message that made a transformer fail, as the transformer received it. It holds client data, so it
// must not appear in logs or monitoring.
type Quarantined struct {
	Time    time.Time `json:"time"`
	Reason  string    `json:"reason"`
	On      string    `json:"on"`
	SHA256  string    `json:"sha256"` // of header and payload
	Account string    `json:"account,omitempty"`
	Subject string    `json:"subject,omitempty"`
	Reply   string    `json:"reply,omitempty"`
	Header  []byte    `json:"header,omitempty"`
	Payload []byte    `json:"payload,omitempty"`
}

func (q *Quarantined) size() int {
	return len(q.Reason) + len(q.Subject) + len(q.Reply) + len(q.Header) + len(q.Payload)
}

// keptMessage is a quarantined message with what decides whether a tenant may see it.
type keptMessage struct {
	Quarantined
	provenance
}

// provenance describes the stage that has failed on a message.
type provenance struct {
	tenant      string // empty for a transform of the operator
	forConsumer bool
	readsHeader bool
}

// quarantine keeps a message that made the transformer fail. The log line identifies it by its digest, and omits its
// header and payload.
func (s *stage) quarantine(b *transform.Batch, m *transform.Message, why error) {
	if s.onlyTraces() {
		return
	}
	kept := s.keep(b, m, why)
	s.stats.quarantine(s.host.log, s.host.Now(), kept, s.logReasonWithHint(why))
}

// keep copies a message, without a header that the driver has not read.
func (s *stage) keep(b *transform.Batch, m *transform.Message, why error) keptMessage {
	from := provenance{
		tenant: s.tenant(), forConsumer: s.forConsumer, readsHeader: s.description.Reads&transform.Header != 0,
	}
	if s.hidden&transform.Header != 0 {
		m = new(m.Only(^transform.Header))
	}
	return keptMessage{newQuarantined(s.host.Now(), b, m, why), from}
}

func newQuarantined(now time.Time, b *transform.Batch, m *transform.Message, why error) Quarantined {
	digest := sha256.New()
	digest.Write(m.Header)
	digest.Write(m.Payload)
	return Quarantined{
		Time: now.UTC(), Reason: fmt.Sprint(why), On: b.Hook.String(),
		SHA256: hex.EncodeToString(digest.Sum(nil)), Account: b.Account,
		Subject: string(m.Subject), Reply: string(m.Reply),
		Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload),
	}
}

// quarantine keeps a message with the whole error, and logs only logged.
func (l *stats) quarantine(log *slog.Logger, now time.Time, q keptMessage, logged string) {
	l.quarantined.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepLocked(q)
	if now.Sub(l.lastLogged) < quarantineLogInterval {
		l.suppressed++
		return
	}
	log.Error("transform failed on a message", "error", logged, "on", q.On, "subject", q.Subject,
		"bytes", len(q.Header)+len(q.Payload), "sha256", q.SHA256[:16], "others", l.suppressed)
	l.lastLogged = now
	l.suppressed = 0
}

// keepLocked adds a message, and evicts the oldest ones to stay within the limits.
func (l *stats) keepLocked(q keptMessage) {
	l.keptBytes += q.size()
	for len(l.kept) == quarantineMessages || len(l.kept) > 0 && l.keptBytes > quarantineBytes {
		l.keptBytes -= l.kept[0].size()
		l.kept = slices.Delete(l.kept, 0, 1)
	}
	l.kept = append(l.kept, q)
}

var errNoTransform = errors.New("no such transform")

// Quarantine returns the latest messages that made any generation of a transform fail, oldest first.
func (t *Transforms) Quarantine(name string) ([]Quarantined, error) {
	kept, found := t.stats.kept(name)
	if !found {
		return nil, fmt.Errorf("%q: %w", name, errNoTransform)
	}
	all := make([]Quarantined, len(kept))
	for i := range kept {
		all[i] = kept[i].Quarantined
	}
	return all, nil
}

// TenantQuarantine is Quarantine for the account that has deployed the transform. It only counts the messages that a
// transform of the operator has yet to see. Internal use: only the server needs it.
func (t *Transforms) TenantQuarantine(name, tenant string) (shown []Quarantined, hidden int, err error) {
	if !t.isInstalledFor(name, tenant) {
		return nil, 0, fmt.Errorf("%q: %w", name, errNoTransform)
	}
	kept, _ := t.stats.kept(name) // it may have been removed meanwhile
	for i := range kept {
		switch q := &kept[i]; {
		case q.tenant != tenant: // a configured transform has had the name
		case t.hidesQuarantined(name, q):
			hidden++
		default:
			shown = append(shown, q.Quarantined)
		}
	}
	return shown, hidden, nil
}

// kept returns the quarantined messages of a transform, and whether it is known.
func (l *statsTable) kept(name string) ([]keptMessage, bool) {
	l.mu.Lock()
	s := l.byName[name]
	l.mu.Unlock()
	if s == nil {
		return nil, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.kept), true
}
