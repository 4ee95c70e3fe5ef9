package jetstream

import (
	"bytes"
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// serverHeaderSize is room for the headers that a server adds to a message after it has checked max_msg_size.
const serverHeaderSize = 4 << 10

// volume is an amount of stored messages.
type volume struct{ messages, bytes uint64 }

func (v volume) plus(other volume) volume {
	return volume{v.messages + other.messages, v.bytes + other.bytes}
}

// checkMigrated refuses a message that is too large, or would break the protocol when it is delivered.
func (s *stream) checkMigrated(m *transfer.Message) error {
	size, streamLimit := len(m.Header)+len(m.Payload), int(s.Config().MaxMsgSize)
	switch limit := s.Broker.MaxPayload(); {
	case len(m.Subject) == 0 || bytes.ContainsAny(m.Subject, " \t\r\n"):
		return fmt.Errorf("has the invalid subject %q", m.Subject)
	case len(m.Payload) > limit || size > limit+maxHeaderSize: // a source adds a header
		return fmt.Errorf("has %d bytes, and max_payload is %d", size, limit)
	case streamLimit > 0 && (len(m.Payload) > streamLimit || size-serverHeaderSize > streamLimit):
		return fmt.Errorf("has %d bytes, and the stream's max_msg_size is %d: raise that for the move",
			size, streamLimit)
	}
	return nil
}

// admitMigrated refuses messages that would take a closed copy past max_msgs or max_bytes. The engine would make room
// for them by removing others, which the original may still have. The caller holds s.migration.mu.
func (s *stream) admitMigrated(ctx context.Context, messages []transfer.Message) error {
	settings, added := s.engine.Settings(), volume{messages: uint64(len(messages))}
	for i := range messages {
		added.bytes += uint64(messages[i].Size()) + uint64(settings.Overhead)
		if len(messages[i].Header) > 0 {
			added.bytes += uint64(settings.HeaderOverhead)
		}
	}
	m := &s.migration
	if s.checkRoom(m.unsettled.plus(added)) != nil {
		err := s.engine.Barrier(ctx)
		if err != nil {
			return err
		}
		m.unsettled = volume{}
		err = s.checkRoom(added)
		if err != nil {
			return err
		}
	}
	m.unsettled = m.unsettled.plus(added)
	return nil
}

// checkRoom returns an error if the committed messages and some more exceed the stream's limits.
func (s *stream) checkRoom(more volume) error {
	config, state := s.Config(), s.engine.State()
	switch {
	case config.MaxMsgs > 0 && state.Messages+more.messages > uint64(config.MaxMsgs):
		return engine.ErrMaxMessages
	case config.MaxBytes > 0 && state.Bytes+more.bytes > uint64(config.MaxBytes):
		return engine.ErrMaxBytes
	}
	return nil
}
