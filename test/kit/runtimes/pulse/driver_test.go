//go:build integration

package pulse

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/test/kit/runtimes"
)

func TestMain(m *testing.M) { runtimes.Main(m, plugin.Drivers{Auth: Driver{}}) }

func TestConformance(t *testing.T) {
	runtimes.Auth(t, authtest.Suite{Driver: Driver{}, Settings: `{}`, Cases: []authtest.Case{
		{Name: "somebody", Attempt: auth.Attempt{User: "ann"}, Outcome: auth.Accept},
		{Name: "nobody", Outcome: auth.NotMine},
	}})
}

// A driver ticks in every runtime as it does compiled in: it remembers the last one, reaches the broker, and may fail.
func TestTicks(t *testing.T) {
	for name, driver := range map[string]func(*testing.T) auth.Driver{
		"compiled in": func(*testing.T) auth.Driver { return Driver{} },
		"process":     func(t *testing.T) auth.Driver { return runtimes.Process(t).Auth },
		"WASM": func(t *testing.T) auth.Driver {
			return runtimes.WASM(t, runtimes.Guest{Package: reflect.TypeFor[Driver]().PkgPath(), Contract: "Auth", Driver: "driver.Driver{}"}).Auth
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := driver(t)
			if every := d.Describe().Tick; every != time.Second {
				t.Errorf("ticks every %v", every)
			}
			a, h := authtest.Open(t, d, `{}`)
			for range 2 {
				if err := a.Tick(t.Context()); err != nil {
					t.Error(err)
				}
			}
			if got, want := h.Announced(), []host.Change{{Key: "1"}, {Key: "2"}}; !reflect.DeepEqual(got, want) {
				t.Errorf("announced %v", got)
			}
			faulty, _ := authtest.Open(t, d, `{"faulty": true}`)
			if err := faulty.Tick(t.Context()); err == nil || !strings.Contains(err.Error(), "out of beat") {
				t.Errorf("a tick that fails: %v", err)
			}
		})
	}
}
