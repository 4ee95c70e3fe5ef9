package wasm_test

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
)

// What a guest remembers of the messages of one account it does not tell another.
func TestStateStaysInItsAccount(t *testing.T) {
	p, err := load(t, "testdata/count.wasm", `{"limits": {"instances": 1}}`)
	if err != nil {
		t.Fatal(err)
	}
	if p.Transform.Describe().Reads&transform.Account == 0 {
		t.Error("the host is not asked for the account")
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	for _, test := range []struct{ account, want string }{{"A", "1"}, {"A", "2"}, {"B", "1"}, {"A", "3"}, {"B", "2"}} {
		answer := new(transform.Answer)
		err := opened.Transform(t.Context(), &transform.Batch{Account: test.account, Messages: []transform.Message{message("", "x")}}, answer)
		if err != nil {
			t.Fatal(err)
		}
		if got := string(answer.Result(0, 0).Message(0, transform.Message{}).Payload); got != test.want {
			t.Errorf("%s: %s, want %s", test.account, got, test.want)
		}
	}
}

// There are as many instances as are needed at the same time, and no more than allowed. They go when the guest is closed.
func TestInstances(t *testing.T) {
	p, err := load(t, "../examples/guests/tenant/c/tenant.wasm", `{"limits": {"instances": 3}}`)
	if err != nil {
		t.Fatal(err)
	}
	if s := p.Status(); s.State != artefact.Idle || s.Instances != 0 {
		t.Errorf("before: %+v", s)
	}
	t.Run("open", func(t *testing.T) {
		opened, _ := transformtest.Open(t, p.Transform, `{"tenant": "acme"}`)
		if s := p.Status(); s.State != artefact.Running || s.Instances != 1 || s.Memory == 0 {
			t.Errorf("open: %+v", s)
		}
		var asking sync.WaitGroup
		for range 20 {
			asking.Go(func() {
				answer := new(transform.Answer)
				for range 200 {
					answer.Reset()
					if err := opened.Transform(t.Context(), &transform.Batch{Messages: []transform.Message{message("a", "")}}, answer); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		asking.Wait()
		if s := p.Status(); s.Instances < 1 || s.Instances > 3 {
			t.Errorf("after use: %+v", s)
		}
	})
	if s := p.Status(); s.State != artefact.Idle || s.Instances != 0 {
		t.Errorf("after: %+v", s)
	}
}

// Monitoring asks for the status at any time, also while a reload closes the guest.
func TestStatusDoesNotBlockClosing(t *testing.T) {
	t.Parallel()
	p, err := load(t, "../examples/guests/tenant/c/tenant.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	var monitor sync.WaitGroup
	var done atomic.Bool
	monitor.Go(func() {
		for !done.Load() {
			p.Status()
			runtime.Gosched()
		}
	})
	for range 50 {
		t.Run("open and close", func(t *testing.T) { transformtest.Open(t, p.Transform, `{"tenant": "acme"}`) })
	}
	done.Store(true)
	monitor.Wait()
	if s := p.Status(); s.State != artefact.Idle || s.Instances != 0 {
		t.Errorf("after: %+v", s)
	}
}
