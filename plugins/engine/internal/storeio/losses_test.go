package storeio

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/plugins/engine/internal/layout"
	"github.com/trellismq/trellis/sdk/storage"
)

func TestLossesMergeDamagedMessages(t *testing.T) {
	t.Parallel()
	var l Losses
	read := func(log layout.Log, first, last uint64) {
		damage := storage.Damage{Range: storage.Range{First: first, Last: last}, Why: "rot"}
		l.observeRead(layout.StreamID{}.Log(log), &storage.DamageError{Damage: damage})
	}
	want := func(text string) {
		t.Helper()
		if got := fmt.Sprint(l.Loss()); got != text {
			t.Errorf("lost %s, want %s", got, text)
		}
	}
	read(layout.Checkpoints, 1, 1)
	l.ObserveLog(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70}}) // the batch was never acknowledged
	want("{[] 0 }")
	l.ObserveLog(&storage.LogState{Damage: []storage.Range{{First: 3, Last: 3}, {First: 6, Last: 7}}})
	read(layout.Messages, 1, 1)
	read(layout.Messages, 4, 6)
	want("{[{1 1} {3 7}] 0 messages 3 to 7 are damaged: rot}")
	l.ObserveLog(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70, Acknowledged: true}})
	want("{[{1 1} {3 7}] 70 the store was truncated: messages after 9 may be lost}")
}
