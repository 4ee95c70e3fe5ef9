package jetstream

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/intake"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file fills and opens the closed copies that package transfer describes. Whether a stream is closed is a setting
// of the engine, not of the configuration: so opening is one commit of that stream, and many streams open at once.

const (
	// batchSlack is how many bytes a batch may have beyond max_payload.
	batchSlack = 1 << 20
	// A checksum reads pages of at most this size.
	checksumPageMessages = 4096
	checksumPageBytes    = 1 << 20
)

// errMigrating refuses a request that a closed copy does not take.
var errMigrating = errors.New("the stream is being migrated and stays closed until `trellis migrate cutover`")

// migration is the state of a stream's frontend while that is a closed copy. It is also the tag of its messages.
type migration struct {
	closed    atomic.Bool           // the frontend does not serve clients; it ends after the engine's Importing
	rejection atomic.Pointer[error] // of a message, until a response reports it

	mu        wait.Mutex // held while a request or an update changes the stream; follows changeMu and serviceMu
	parts     transfer.Assembler
	unsettled volume // at least what has been submitted and not committed
}

// committed records the outcome of a migrated message.
func (m *migration) committed(err error) {
	if err != nil && !errors.Is(err, engine.ErrChain) {
		m.rejection.CompareAndSwap(nil, &err)
	}
}

// initialSettings is engineSettings for a new stream.
func (js *JetStream) initialSettings(c *api.StreamConfig) engine.Settings {
	if origin := c.Metadata[metakey.Origin]; origin != "" {
		settings := closedSettings(js.engineSettings(c), c)
		settings.Origin = origin
		return settings
	}
	return js.engineSettings(c)
}

// closedSettings returns the settings of a closed copy.
func closedSettings(set engine.Settings, c *api.StreamConfig) engine.Settings {
	oldestLeavesFirst := c.DenyDelete && !c.AllowMsgTTL && c.Retention == api.LimitsRetention
	if c.MaxPerSubject == 1 || oldestLeavesFirst {
		return intake.FollowInOrder.Settings(set)
	}
	return intake.Follow.Settings(set)
}

// updatedSettings returns the engine's settings for a new configuration. The caller holds s.migration.mu.
func (s *stream) updatedSettings(c *api.StreamConfig) (engine.Settings, error) {
	switch settings := s.js.engineSettings(c); {
	case !s.engine.Settings().Importing:
		return settings, nil
	case c.Metadata[metakey.Origin] == "": // an application that sets up its streams
		return settings, errMigrating
	default:
		return closedSettings(settings, c), nil
	}
}

// whileClosed runs a change unless the stream has been opened.
func (s *stream) whileClosed(change func() error) error {
	s.migration.mu.Lock()
	defer s.migration.mu.Unlock()
	if !s.engine.Settings().Importing {
		return nil
	}
	return change()
}

// migrationState returns the committed state.
func (s *stream) migrationState() transfer.State {
	state, settings := s.engine.State(), s.engine.Settings()
	return transfer.State{
		Origin: settings.Origin, Closed: settings.Importing, Consumers: len(s.engine.Consumers()),
		Messages: state.Messages, Bytes: state.Bytes, First: state.First, Last: state.Last,
	}
}

// applyMigrated submits the changes of a batch to the engine.
func (s *stream) applyMigrated(ctx context.Context, from *transfer.Batch) error {
	for i := range from.Messages {
		if err := s.checkMigrated(&from.Messages[i]); err != nil {
			return api.ErrStreamInvalidConfig.With(fmt.Sprintf("message %d %v", from.Messages[i].Seq, err))
		}
	}
	for _, r := range from.Removals {
		if err := s.engine.RemoveRange(r.First, r.Last); err != nil {
			return err
		}
	}
	last := from.After
	if n := len(from.Messages); n > 0 {
		err := s.admitMigrated(ctx, from.Messages)
		if err != nil {
			return err
		}
		last = from.Messages[n-1].Seq
		s.publisher.append(s.migratedBatch(from))
	}
	if from.End == 0 {
		return nil
	}
	return s.engine.Advance(last, from.End, from.EndTime)
}

func (s *stream) migratedBatch(from *transfer.Batch) *engine.Batch {
	config, b := s.Config(), intake.NewBatch()
	chain := new(engine.Chain)
	for i := range from.Messages {
		stored := &from.Messages[i]
		m := b.Add(stored.Subject, stored.Header, stored.Payload, nil)
		m.Seq, m.Time = stored.Seq, stored.Time
		m.Chain, m.Tag = chain, &s.migration
		m.ID = header.Get(m.Header, wire.HeaderMsgID)
		if config.AllowMsgTTL && !config.Sealed {
			m.TTL = storedTTL(config, m.Header)
		}
	}
	b.Messages[0].Expect = engine.Expect{Which: engine.ExpectLast, Last: from.After}
	return b
}

// checksum reads a range of messages from the store.
func (s *stream) checksum(ctx context.Context, r transfer.Range) (sum transfer.Checksum, err error) {
	var page storage.Frame
	for next := max(r.First, 1); next <= r.Last; next = page.Records[len(page.Records)-1].Seq + 1 {
		limit := int(min(r.Last-next, checksumPageMessages-1)) + 1
		q := engine.Lookup{Select: engine.From, Seq: next, Messages: limit, Bytes: checksumPageBytes}
		if _, err := s.engine.Get(ctx, &q, &page); errors.Is(err, engine.ErrNotFound) {
			break
		} else if err != nil {
			return sum, err
		}
		for i := range page.Records {
			if m := &page.Records[i]; m.Seq <= r.Last {
				sum.Add(&transfer.Message{
					Seq: m.Seq, Time: m.Time, Subject: m.Subject, Header: m.Header, Payload: m.Payload,
				})
			}
		}
	}
	return sum, nil
}

// serveMigrated starts what a closed copy has held back, once the engine has opened it.
func (s *stream) serveMigrated(lastWrite time.Time) error {
	lock := &s.account.changeMu
	if s.local != nil {
		lock = &s.local.serviceMu
	}
	lock.Lock()
	defer lock.Unlock()
	if current, _ := s.account.stream(s.Name); current != s {
		return api.ErrClusterNotAvailable
	}
	if !s.migration.closed.Load() {
		return nil
	}
	s.migration.closed.Store(false)
	s.recoverConsumers()
	return s.startRecovered(lastWrite)
}
