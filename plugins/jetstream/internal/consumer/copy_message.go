package consumer

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"strconv"

	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

var errDropped = permanentError{forward.DroppedBy("a publish transform")}

// fingerprint identifies a consumer among those of the same name in other accounts, at other sites and at other times.
// It is the same on every replica and after a restart. Stored headers contain it, so it must not change.
func (c *Consumer) fingerprint(purpose string) string {
	text := fmt.Appendf(nil, "%q %q %q %d %q", c.env.Domain, c.env.Account, c.shortPath, c.created.UnixNano(), purpose)
	sum := sha256.Sum256(text)
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// copyID returns the Nats-Msg-Id of a copy. prefix contains the consumer's fingerprint. That is not enough for sites
// that were cloned from one disk, or for a stream that has begun its sequences again, so the message's time and
// checksum are added.
func copyID(prefix string, m *storage.Record) []byte {
	sum := crc32.ChecksumIEEE(m.Subject)
	sum = crc32.Update(sum, crc32.IEEETable, m.Header)
	sum = crc32.Update(sum, crc32.IEEETable, m.Payload)
	id := append(make([]byte, 0, len(prefix)+48), prefix...)
	id = strconv.AppendUint(append(id, '.'), m.Seq, 10)
	id = strconv.AppendInt(append(id, '.'), m.Time, 36)
	return strconv.AppendUint(append(id, '.'), uint64(sum), 36)
}

// isForOwnStream reports whether a header field is meant only for the stream that has stored the message.
func isForOwnStream(name []byte) bool { return header.HasPrefix(name, "Nats-") }

// admitCopy passes the copy of a message that was stored on original through the publish transforms. It may modify the
// header block.
func (p *copier) admitCopy(m transform.Message, original []byte) ([]transform.Message, error) {
	c := p.consumer
	if reserved.NoDelegation.Covers(m.Subject) {
		return nil, permanentError{runner.ErrProtocolSubject}
	}
	if mqttcopy.Announced(m.Header) { // MQTT has stored nothing for the subscribers of the new subject
		mqttcopy.ClearQoS(m.Header)
	}
	delegate := p.generation.Delegate(c.env.Account).Retrying(copyRetry(header.Get(m.Header, wire.HeaderMsgID)))
	parts, err := delegate.Admit(c.ctx, m, delegate.PassedOn(original))
	r, isRejection := errors.AsType[rejection.Rejection](err)
	switch {
	case c.ctx.Err() != nil:
		return nil, c.ctx.Err()
	case isRejection && r.Kind == rejection.Refused, errors.Is(err, runner.ErrClosedSubject):
		return nil, permanentError{err}
	case err != nil:
		return nil, err
	case len(parts) == 0:
		return nil, errDropped
	case len(parts) > 1:
		separateIDs(parts)
	}
	return parts, nil
}

// copyRetry is the message ID of a copy, as a [runner.Retry]. rejects_to recognizes a retry by that ID itself.
type copyRetry []byte

func (id copyRetry) String() string { return string(id) }
func (copyRetry) WasRejected() bool { return false }

// separateIDs numbers the parts that repeat a message ID. They are published one by one, so a stream would take them
// for duplicates.
func separateIDs(parts []transform.Message) {
	seen := make(map[string]bool)
	for i := range parts {
		id := string(header.Get(parts[i].Header, wire.HeaderMsgID))
		if id != "" && seen[id] {
			parts[i].Header = header.AppendReplaced(nil, parts[i].Header, wire.HeaderMsgID, id+"-"+strconv.Itoa(i))
		}
		seen[id] = true
	}
}

var partSeed = maphash.MakeSeed()

// partDigests identifies each part of a split by its number, subject and payload.
func partDigests(parts []transform.Message) []uint64 {
	digests := make([]uint64, len(parts))
	for i, part := range parts {
		key := [...]uint64{uint64(i), maphash.Bytes(partSeed, part.Subject), maphash.Bytes(partSeed, part.Payload)}
		digests[i] = maphash.Comparable(partSeed, key)
	}
	return digests
}
