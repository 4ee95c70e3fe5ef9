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
	// quarantineEvery is how often a transform's quarantined messages are logged at most.
	quarantineEvery = time.Second
	// So much is kept of each transform; the last message however large it is.
	quarantineMessages, quarantineBytes = 64, 4 << 20
)

// Quarantined is a message that made a transformer fail, as that was shown it. It is what a client has sent: nothing for
// logs and monitoring.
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

// quarantine keeps a message that makes the transformer fail. It is logged by its digest, so
// that it can be told among others, and not by what it says.
func (l *ledger) quarantine(log *slog.Logger, now time.Time, b *transform.Batch, m *transform.Message, why error) {
	digest := sha256.New()
	digest.Write(m.Header)
	digest.Write(m.Payload)
	q := Quarantined{
		Time: now.UTC(), Reason: fmt.Sprint(why), On: b.Hook.String(), SHA256: hex.EncodeToString(digest.Sum(nil)), Account: b.Account,
		Subject: string(m.Subject), Reply: string(m.Reply), Header: bytes.Clone(m.Header), Payload: bytes.Clone(m.Payload),
	}
	l.quarantined.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keepLocked(q)
	if now.Sub(l.told) < quarantineEvery {
		l.suppressed++
		return
	}
	log.Error("transform failed on a message", "error", why, "on", q.On, "subject", q.Subject,
		"bytes", len(m.Header)+len(m.Payload), "sha256", q.SHA256[:16], "others", l.suppressed)
	l.told = now
	l.suppressed = 0
}

// keepLocked adds a message, for which the oldest make room.
func (l *ledger) keepLocked(q Quarantined) {
	l.keptBytes += q.size()
	for len(l.kept) == quarantineMessages || len(l.kept) > 0 && l.keptBytes > quarantineBytes {
		l.keptBytes -= l.kept[0].size()
		l.kept = slices.Delete(l.kept, 0, 1)
	}
	l.kept = append(l.kept, q)
}

var errNoTransform = errors.New("no such transform")

// Quarantine returns the last messages that made a transform fail, whichever generations of it, the oldest first.
func (t *Transforms) Quarantine(name string) ([]Quarantined, error) {
	t.ledgers.mu.Lock()
	l := t.ledgers.byName[name]
	t.ledgers.mu.Unlock()
	if l == nil {
		return nil, fmt.Errorf("%q: %w", name, errNoTransform)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]Quarantined{}, l.kept...), nil
}
