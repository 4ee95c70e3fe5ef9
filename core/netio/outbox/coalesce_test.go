package outbox

import (
	"bytes"
	"testing"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/core/clock/timing"
)

// transcript is a transport that takes everything at once.
type transcript struct{ text []byte }

func (t *transcript) TryWrite(bufs [][]byte) (int, error) {
	all := bytes.Join(bufs, nil)
	t.text = append(t.text, all...)
	return len(all), nil
}
func (t *transcript) Write(bufs [][]byte) (int, error) { return t.TryWrite(bufs) }
func (t *transcript) Interrupt()                       {}

// A publisher may be read again before the poll batch ends in which its output was deferred.
func TestDeferredOutputIsNotOvertaken(t *testing.T) {
	t.Parallel()
	var got transcript
	var o Outbox
	o.Init(&got, nil, &Limits{MaxPending: 8}, &timing.Clock{Clock: clocktest.New()})
	var deferred Deferred
	if !o.Defer([][]byte{[]byte("first ")}, Traffic{}, &deferred, false) {
		t.Fatal("nothing was deferred")
	}
	o.Send([][]byte{[]byte("second, which the queue has no room for")}, Traffic{}, nil)
	deferred.Flush()
	if want := "first second, which the queue has no room for"; string(got.text) != want {
		t.Errorf("written: %q, want %q", got.text, want)
	}
}
