package engine

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"github.com/trellismq/trellis/sdk/storage"
)

// A store that refuses a write stops the stream. So requests are checked against the limits of the store here,
// before they change any state.

// ErrOutOfRange reports a request with a size, sequence or time that cannot be stored. Nothing has changed.
var ErrOutOfRange = errors.New("out of range")

// maxSequence is the highest sequence of a message. The gap to storage.MaxSequence keeps the arithmetic of
// consumers from overflowing.
const maxSequence = storage.MaxSequence - 1<<32

func checkSequence(seq uint64) error {
	if seq > maxSequence {
		return fmt.Errorf("%w: sequence %d, the maximum is %d", ErrOutOfRange, seq, uint64(maxSequence))
	}
	return nil
}

func checkSize(what string, size, limit int) error {
	if limit > 0 && size > limit {
		return fmt.Errorf("%w: %s takes %d bytes in the store, the maximum is %d", ErrOutOfRange, what, size, limit)
	}
	return nil
}

// checkDocumentLocked returns an error if the store would refuse the document.
func (s *Stream) checkDocumentLocked(key []byte, document any) error {
	value, err := json.Marshal(document)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrOutOfRange, err) // a time beyond the year 9999
	}
	return cmp.Or(
		checkSize("the name", len(key), cmp.Or(s.limits.Key, storage.MaxKey)),
		checkSize("the configuration", len(value), cmp.Or(s.limits.Document, storage.MaxDocument)),
	)
}

// checkStreamLocked returns an error if the stream cannot be stored with these settings.
func (s *Stream) checkStreamLocked(settings Settings, config []byte) error {
	destination := ""
	if settings.Store != s.place {
		settings.Store, destination = s.place, settings.Store
	}
	return cmp.Or(
		checkSize("the name", len(s.name.label(checkpointLog)), s.limits.Label),
		s.checkDocumentLocked(s.id.document(), document{s.name, s.created, settings, config, destination}),
	)
}

// checkConsumerLocked returns an error if a consumer cannot be stored with these settings.
func (s *Stream) checkConsumerLocked(name string, settings ConsumerSettings, config []byte) error {
	if settings.Volatile {
		return nil
	}
	longest := consumerDocument{math.MaxUint64, math.MaxUint64, s.engine.clock.Now(), settings, config}
	return s.checkDocumentLocked(s.id.consumer(name), longest)
}
