package delivery

import (
	"bytes"
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
)

// Clients list the keys of a bucket by reading header-only deliveries until one says that nothing is pending. If hooks
// withhold that one, the client gets the purge of a placeholder key instead, which it leaves out of the list. A
// watcher waits for its initial values in the same way, and gets one placeholder for a key that a deny list hides.
const (
	keyPrefix      = "$KV."
	placeholderKey = "._withheld"
	purgeBlock     = header.Version + "\r\nKV-Operation: PURGE\r\nNats-Msg-Size: 0\r\n\r\n"
)

// endsKeyListing reports whether a delivery that is withheld from d may be the last of a listing.
func (eg *egress) endsKeyListing(d *destination, m *Message) bool {
	return len(m.Body()) == 0 && header.Has(m.Header(), "Nats-Msg-Size") && eg.endsBucket(d, m)
}

// endsBucket reports whether a delivery that is withheld from d may be the last that a reader of a bucket waits for.
func (eg *egress) endsBucket(d *destination, m *Message) bool {
	return d.sub.target.service == nil && header.HasPrefix(m.StoredSubject, keyPrefix) &&
		bytes.HasSuffix(m.Reply, []byte(".0")) && !eg.from.account.takesAcks(m.Reply)
}

// endOfListing returns the placeholder for m. The consumer still learns that m was withheld.
func (eg *egress) endOfListing(d *destination, m *Message) *Message {
	bucket, _, _ := bytes.Cut(m.StoredSubject[len(keyPrefix):], []byte{'.'})
	next := eg.rebuilt(m, []byte(purgeBlock), nil)
	next.StoredSubject = slices.Concat([]byte(keyPrefix), bucket, []byte(placeholderKey))
	ack, renumbered := eg.numberOutputs(d, m, 1)
	if renumbered {
		next.Reply = ack.WithSequence(ack.Sequence)
	}
	return next
}
