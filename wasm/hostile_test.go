package wasm_test

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm"
)

// What guests can do to a broker, by the payload that makes the hostile one do it.
var hostilities = map[string]struct {
	payload string
	want    error
}{
	"loops for ever":                    {"l", wasm.ErrFuel},
	"takes all memory":                  {"a", wasm.ErrTrap},
	"traps":                             {"t", wasm.ErrTrap},
	"recurses for ever":                 {"r", wasm.ErrFuel},
	"reads outside of its memory":       {"m", wasm.ErrTrap},
	"answers from outside":              {"o", wasm.ErrAnswer},
	"lies about the size of its answer": {"s", wasm.ErrAnswer},
	"lies about the number of answers":  {"c", wasm.ErrAnswer},
	"lies about a length":               {"p", wasm.ErrAnswer},
	"has a verdict of its own":          {"v", wasm.ErrAnswer},
	"has a flag of its own":             {"b", wasm.ErrAnswer},
	"forgets a message":                 {"f", wasm.ErrAnswer},
}

// A message that makes a guest fail is left without an answer, and no other is.
func TestHostileGuests(t *testing.T) {
	p, err := load(t, "testdata/hostile.wasm", `{"limits": {"memory": "4M"}}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	for name, test := range hostilities {
		t.Run(name, func(t *testing.T) {
			before := p.Status().Restarts
			for _, at := range []int{0, 5, 9} {
				batch, answer := new(transform.Batch), new(transform.Answer)
				for i := range 10 {
					m := message("", "good")
					if i == at {
						m.Payload = []byte(test.payload)
					}
					batch.Messages = append(batch.Messages, m)
				}
				if err := opened.Transform(t.Context(), batch, answer); !errors.Is(err, test.want) {
					t.Errorf("error %v, want %v", err, test.want)
				}
				for i := range batch.Messages {
					want := transform.Unchanged
					if i == at {
						want = transform.Unanswered
					}
					if got := answer.Result(i, 0).Verdict; got != want || answer.Answered() != 10 {
						t.Errorf("message %d is %s, want %s", i, got, want)
					}
				}
			}
			if thrown := p.Status().Restarts - before; thrown < 3 || thrown > 6 {
				t.Errorf("%d instances were thrown away for 3 messages", thrown)
			}
		})
	}
}

// A guest that does not end must not keep the collector of the process from its work for long.
func TestEndlessGuestsLetOthersRun(t *testing.T) {
	p, err := load(t, "testdata/hostile.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		batch, answer := &transform.Batch{Messages: []transform.Message{message("", "l")}}, new(transform.Answer)
		for {
			select {
			case <-stop:
				return
			default:
				answer.Reset()
				opened.Transform(t.Context(), batch, answer) // fails each time
			}
		}
	}()
	collected := make(chan struct{})
	go func() {
		defer close(collected)
		for range 5 {
			runtime.GC()
		}
	}()
	select {
	case <-collected:
	case <-time.After(time.Minute):
		t.Error("the collector waits for the guest")
	}
	close(stop)
	<-stopped
}

func TestFailingUntilItAnswers(t *testing.T) {
	p, err := load(t, "testdata/hostile.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	for _, step := range [][2]string{{"l", "failing"}, {"good", "running"}} {
		_, err := asker(t, opened)(step[0])
		if s := p.Status(); s.State.String() != step[1] || !errors.Is(s.Reason, err) {
			t.Errorf("after %q: %+v", step[0], s)
		}
	}
}
