package consumer

import (
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/delivery"
	"github.com/trellismq/trellis/internal/core/mqttcopy"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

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
func (c *Consumer) admitCopy(m transform.Message, original []byte) (transform.Message, error) {
	if mqttcopy.Announced(m.Header) { // MQTT has stored nothing for the subscribers of the new subject
		mqttcopy.ClearQoS(m.Header)
	}
	delegate := c.env.Delegate()
	m, err := delegate.AdmitRequest(c.ctx, m, delegate.PassedOn(original))
	switch {
	case err == nil, c.ctx.Err() != nil:
	case errors.Is(err, delivery.ErrProtocolSubject), errors.Is(err, delivery.ErrNotOneRequest), isVerdict(err.Error()):
		err = permanentError{err}
	}
	return m, err
}
