package storeio

import (
	"errors"
	"fmt"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestMessagesAreLostOnlyOnProofOrByDeclaration(t *testing.T) {
	t.Parallel()
	var l Losses
	read := func(first, last uint64, missing, everyCopy bool, want error) {
		t.Helper()
		r := storage.Range{First: first, Last: last}
		damage := &storage.DamageError{Range: r, Why: "rot", Missing: missing}
		if err := l.Classify(Failure{Range: r, Err: damage, Exact: true, EveryCopy: everyCopy}); !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
	want := func(text string) {
		t.Helper()
		if got := fmt.Sprint(l.Loss()); got != text {
			t.Errorf("lost %s, want %s", got, text)
		}
	}
	read(1, 2, true, true, ErrUnavailable)
	read(4, 6, false, false, ErrUnavailable)
	l.ObserveLog(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70}}) // the batch was never acknowledged
	want("{[] 0 }")
	l.Declare(storage.Range{First: 1, Last: 1})
	read(1, 2, true, true, ErrLost)
	read(2, 2, true, true, ErrUnavailable)
	read(4, 6, false, true, ErrLost)
	read(7, 7, false, true, ErrLost)
	want("{[{1 1} {4 7}] 0 messages 4 to 7 are damaged: rot}")
	l.Forget(storage.Range{First: 1, Last: 4})
	read(1, 2, true, true, ErrUnavailable)
	l.ObserveLog(&storage.LogState{Cut: &storage.Cut{After: 9, Bytes: 70, Acknowledged: true}})
	want("{[{5 7}] 70 the store was truncated: messages after 9 may be lost}")
}
