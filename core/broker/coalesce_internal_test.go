package broker

import (
	"bytes"
	"testing"

	"github.com/trellismq/trellis/core/clock/clocktest"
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

// A publisher may be read again before the round ends in which its output was left.
func TestOutputThatWasLeftIsNotOvertaken(t *testing.T) {
	t.Parallel()
	var got transcript
	o := outbox{transport: &got, limits: &outboxLimits{maxPending: 8}, time: &timing{Clock: clocktest.New()}}
	r, left := o.leave([][]byte{[]byte("first ")}, traffic{}, false)
	if !left {
		t.Fatal("nothing was left")
	}
	o.send([][]byte{[]byte("second, which the queue has no room for")}, traffic{}, nil)
	r.push()
	if want := "first second, which the queue has no room for"; string(got.text) != want {
		t.Errorf("written: %q, want %q", got.text, want)
	}
}
