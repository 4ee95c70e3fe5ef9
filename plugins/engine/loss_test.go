package engine

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestLosses(t *testing.T) {
	t.Parallel()
	s := &Stream{engine: &Engine{log: slog.New(slog.DiscardHandler)}}
	meet := func(which byte, first, last uint64) {
		s.store.losses.met(s.id.log(which), &storage.DamageError{Damage: storage.Damage{Range: storage.Range{First: first, Last: last}, Why: "rot"}})
	}
	want := func(text string) {
		t.Helper()
		if got := fmt.Sprint(s.Lost()); got != text {
			t.Errorf("lost %s, want %s", got, text)
		}
	}
	meet(checkpointLog, 1, 1)
	s.noteLosses(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70}}) // of a batch that never was
	want("{[] 0 }")
	s.noteLosses(&storage.LogState{Damage: []storage.Range{{First: 3, Last: 3}, {First: 6, Last: 7}}})
	meet(messagesLog, 1, 1)
	meet(messagesLog, 4, 6)
	want("{[{1 1} {3 7}] 0 messages 3 to 7 are damaged: rot}")
	s.noteLosses(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70, Acknowledged: true}})
	want("{[{1 1} {3 7}] 70 the store was cut off: messages that followed 9 may be lost}")
}
