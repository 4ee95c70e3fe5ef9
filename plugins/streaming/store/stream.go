package store

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/runqueue"
	"github.com/trellismq/trellis/plugins/streaming/internal/registry"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Kind is the kind of all engine streams of NATS Streaming.
const Kind = "stan"

const (
	channelAccount = "channels"
	maxLabelName   = 128
	// messageOverhead is what a MsgProto with a small sequence and payload adds to its channel name and payload.
	messageOverhead = 16
	// FileOverhead is what nats-streaming-server counts for each message of a file store, beyond the MsgProto.
	FileOverhead = 40
	// maxPageBytes ends a page of messages.
	maxPageBytes = 512 << 10
	replyHeader  = "Stan-Reply"
)

// RegistryName names the registry's stream.
var RegistryName = engine.Name{Kind: Kind, Account: "server", Stream: "registry"}

// NodeName names the stream in which a node of a cluster keeps the records that are not replicated.
var NodeName = engine.Name{Kind: Kind, Account: "server", Stream: "node"}

// ChannelName names a channel's stream. It is only a label: long names are cut.
func ChannelName(channel string) engine.Name {
	label := url.PathEscape(channel)
	return engine.Name{Kind: Kind, Account: channelAccount, Stream: label[:min(len(label), maxLabelName)]}
}

// Config says how channels are stored.
type Config struct {
	Clock    clock.Clock // for the retries of registries; default: the system clock
	Store    string      // name of the engine's store, unless Current is set
	Overhead int         // bytes that a message counts for beyond its MsgProto
	Limits   limits.Store
	// Current, if set, returns the name of the store for new streams, which a reload may change.
	Current func() string
	// OnFailure, if set, is called when a stream's store cannot be written.
	OnFailure func(error)
}

// StoreName returns the name of the store for new streams.
func (c *Config) StoreName() string {
	if c.Current != nil {
		return c.Current()
	}
	return c.Store
}

// NewRegistry returns the registry in a stream.
func (c Config) NewRegistry(s *engine.Stream) *registry.Registry {
	return registry.New(s, cmp.Or(c.Clock, clock.System()))
}

// Settings returns the settings of a channel's stream.
func (c *Config) Settings(channel string) engine.Settings {
	l := c.Limits.For(channel)
	return engine.Settings{
		Store: c.StoreName(), MaxMessages: l.MaxMessages, MaxBytes: l.MaxBytes, MaxAge: l.MaxAge, KeepNewest: true,
		Overhead: messageOverhead + c.Overhead,
	}
}

// ReplicaSettings returns the settings with which a channel's replica is created: no limits, and the overhead of a
// file store, whatever the driver.
func (c *Config) ReplicaSettings() engine.Settings {
	return engine.Settings{Store: c.StoreName(), KeepNewest: true, Overhead: messageOverhead + FileOverhead}
}

// ApplyLimits gives a recovered channel the configured limits and store.
func (c *Config) ApplyLimits(ctx context.Context, channel string, s *engine.Stream) error {
	have, want := s.Settings(), c.Settings(channel)
	if have.MaxMessages == want.MaxMessages && have.MaxBytes == want.MaxBytes && have.MaxAge == want.MaxAge &&
		have.Store == want.Store {
		return nil
	}
	return s.Update(ctx, want, []byte(channel))
}

// Frontend returns the frontend of a stream. It passes each settled batch to the tag of its first message, which must
// be a [Settler].
func (c *Config) Frontend() engine.Frontend { return frontend{c.OnFailure} }

// Settler receives a batch whose outcomes are known.
type Settler interface{ Settled(*engine.Batch) }

type frontend struct{ onFailure func(error) }

func (frontend) Admit(_, _ int64) error                 { return nil }
func (frontend) Shrunk(int64)                           {}
func (frontend) Marker(_, _ []byte) ([]byte, bool)      { return nil, false }
func (frontend) Ready(*engine.Consumer, *runqueue.Turn) {}

func (frontend) Settled(batches []*engine.Batch) {
	for _, b := range batches {
		b.Messages[0].Tag.(Settler).Settled(b)
	}
}

func (f frontend) Happened(e engine.Event) {
	if e.Kind == engine.Stopped && f.onFailure != nil {
		f.onFailure(e.Err)
	}
}

// AppendReplyHeader appends the header block that stores a message's reply subject, or nothing if it has none.
func AppendReplyHeader(dst, reply []byte) []byte {
	if len(reply) == 0 {
		return dst
	}
	w := header.New(dst)
	w.Add(replyHeader, url.PathEscape(string(reply)))
	return w.End()
}

// Withheld is the time of a record that has only a sequence. It says that the log has nothing to deliver up to there.
const Withheld = -1 << 63

// Mark is a point in the history of a log whose stream others can replace, so that its sequences are used again.
type Mark struct {
	// Generation counts the streams that the log has had in this process. It is 0 for a point before the first one.
	Generation int
	// Time is in Unix nanoseconds. Messages with a later timestamp came after this point.
	Time int64
}

// Reply returns the reply subject in a header block.
func Reply(block []byte) []byte {
	if len(block) == 0 {
		return nil
	}
	escaped := header.Get(block, replyHeader)
	if reply, err := url.PathUnescape(string(escaped)); err == nil {
		return []byte(reply)
	}
	return escaped
}

// Log is the message log of a channel in a stream of the engine.
type Log struct{ *engine.Stream }

// Read fills f with up to n messages from a sequence on. f is empty if there are none.
func (l Log) Read(ctx context.Context, from uint64, n int, f *storage.Frame) error {
	_, err := l.Get(ctx, &engine.Lookup{Select: engine.From, Seq: from, Messages: n, Bytes: maxPageBytes}, f)
	if errors.Is(err, engine.ErrNotFound) {
		f.Reset()
		return nil
	}
	return err
}

// Seek returns the sequence of the first message at or after t, or 0 if there is none.
func (l Log) Seek(ctx context.Context, t time.Time) (uint64, error) {
	var f storage.Frame
	if _, err := l.Get(ctx, &engine.Lookup{Select: engine.From, Since: t}, &f); errors.Is(err, engine.ErrNotFound) {
		return 0, nil
	} else if err != nil {
		return 0, err
	}
	return f.Records[0].Seq, nil
}

// Refresh fails if the stream is a replica that does not lead. Otherwise its state is always current.
func (l Log) Refresh(context.Context) error {
	if err := l.Refusing(); errors.Is(err, engine.ErrFollowing) {
		return err
	}
	return nil
}
