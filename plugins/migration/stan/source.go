package stan

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/trellismq/trellis/plugins/streaming/importer"
)

// Source is a store of nats-streaming-server.
type Source interface {
	// String names the source for people, without any password.
	String() string
	// Fingerprint returns a text that changes when the old server writes, or "" if the source holds no store.
	Fingerprint(ctx context.Context) (string, error)
	Close() error

	// info returns nil if the store has no server record.
	info(ctx context.Context, r *reader) (*serverInfo, error)
	// read passes the clients and channels to r.
	read(ctx context.Context, r *reader) error
}

// Options say how a source is read.
type Options struct {
	// Key decrypts the messages. It is empty for a store without encryption.
	Key string
	// KeepUndecryptable imports messages that look encrypted but cannot be decrypted as they are, instead of failing.
	KeepUndecryptable bool
	// RaftLog is a cluster node's log_path, or empty for that option's default.
	RaftLog string
	// MessagesOnly imports a cluster node without its Raft log, and so without clients and subscriptions.
	MessagesOnly bool

	// SkipCRC, CRCPolynomial (0 for IEEE) and TruncateBadEOF apply to file stores.
	SkipCRC        bool
	CRCPolynomial  uint32
	TruncateBadEOF bool

	// Progress, if set, is called for every message.
	Progress func(Progress)
	// Log receives warnings. It must not be nil.
	Log *slog.Logger
}

// Progress says how far an import has come. Done and Total are in a unit of the source's choice.
type Progress struct {
	Channel     string
	Messages    uint64
	Done, Total uint64
}

// Summary counts what was imported.
type Summary struct {
	Channels, Messages, Subscriptions, Clients uint64
}

func (s Summary) String() string {
	return fmt.Sprintf("channels: %d, messages: %d, subscriptions: %d, clients: %d",
		s.Channels, s.Messages, s.Subscriptions, s.Clients)
}

// sink receives the contents of a source. A *importer.Importer is one.
type sink interface {
	AddClient(importer.ImportedClient)
	BeginChannel(ctx context.Context, name string) error
	AddMessage(ctx context.Context, m importer.ImportedMessage) error
	AddSubscription(importer.ImportedSubscription)
	EndChannel(ctx context.Context, last uint64) error
}

// reader holds what reading a file store and a database have in common: decryption, counting and progress.
type reader struct {
	Options
	to          sink
	raft        *raftLog // nil unless the source is a cluster node
	summary     Summary
	done, total uint64

	channel string
	cipher  *payloadCipher // nil without a key
	nonces  nonceWatch
	last    uint64 // sequence of the channel's previous message
}

func (r *reader) addClient(c importer.ImportedClient) {
	r.summary.Clients++
	r.to.AddClient(c)
}

func (r *reader) beginChannel(ctx context.Context, name string) (err error) {
	r.summary.Channels++
	r.channel, r.last = name, 0
	r.nonces = nonceWatch{}
	if r.Key != "" {
		if r.cipher, err = newChannelCipher(r.Key, name); err != nil {
			return err
		}
	}
	return r.to.BeginChannel(ctx, name)
}

// message decodes and decrypts a stored message. Its errors describe damage to the source.
func (r *reader) message(record []byte) (importer.ImportedMessage, error) {
	m, err := decodeMessage(record)
	switch {
	case err != nil:
		return m, err
	case m.Sequence <= r.last:
		return m, fmt.Errorf("message %d follows message %d", m.Sequence, r.last)
	case r.cipher != nil:
		if plain, err := r.cipher.decrypt(m.Data); err == nil {
			m.Data = plain
		} else if !r.KeepUndecryptable {
			return m, fmt.Errorf("message %d cannot be decrypted with this key: %w", m.Sequence, err)
		}
	case r.nonces.looksEncrypted(m) && !r.KeepUndecryptable:
		return m, fmt.Errorf("message %d is encrypted: configure the encryption key", m.Sequence)
	}
	return m, nil
}

func (r *reader) addMessage(ctx context.Context, m importer.ImportedMessage) error {
	r.last = m.Sequence
	r.summary.Messages++
	if r.Progress != nil {
		r.Progress(Progress{Channel: r.channel, Messages: r.summary.Messages, Done: r.done, Total: r.total})
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return r.to.AddMessage(ctx, m)
}

// endChannel completes the current channel. last is its highest sequence ever.
func (r *reader) endChannel(ctx context.Context, last uint64) (err error) {
	if r.raft != nil {
		if last, err = r.completeChannel(ctx, last); err != nil {
			return err
		}
	}
	return r.to.EndChannel(ctx, last)
}

func (r *reader) addSubscription(s *subscription) {
	r.summary.Subscriptions++
	r.to.AddSubscription(s.imported())
}
