package wasm_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/wasm"
)

// asker returns what asks a transformer about one payload and returns the one that takes its place.
func asker(t *testing.T, opened transform.Transformer) func(string) (string, error) {
	return func(payload string) (string, error) {
		t.Helper()
		answer := new(transform.Answer)
		err := opened.Transform(context.Background(), &transform.Batch{Messages: []transform.Message{message("", payload)}}, answer)
		if r := answer.Result(0, 0); r.Verdict == transform.Replaced {
			return string(r.Message(0, transform.Message{}).Payload), err
		}
		return "", err
	}
}

// loadGranted loads the guest that has all grants, with a time limit for each call.
func loadGranted(t *testing.T, timeout string) *artefact.Plugin {
	t.Helper()
	p, err := load(t, "testdata/granted.wasm", fmt.Sprintf(`{"limits": {"timeout": %q}, "grants": {
		"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": %q
	}}`, timeout, t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestGuestThatCallsTheHostForEverTimesOut(t *testing.T) {
	opened, _ := transformtest.Open(t, loadGranted(t, "100ms").Transform, `{}`)
	if _, err := asker(t, opened)("ekey"); !errors.Is(err, wasm.ErrTime) {
		t.Errorf("error %v, want %v", err, wasm.ErrTime)
	}
}

type shadowHost struct{ *conformance.Host }

func (shadowHost) Shadow() bool { return true }

func TestGuestInAShadowRunCountsNothing(t *testing.T) {
	t.Parallel()
	p := loadGranted(t, "1m")
	opened, err := p.Transform.Open(t.Context(), emptySettings(t, p), shadowHost{new(conformance.Host)})
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close(t.Context())
	if got, err := asker(t, opened)("norders"); got != "1" || len(p.Status().Figures) > 0 {
		t.Errorf("got %q, %v, and the figures %v", got, err, p.Status().Figures)
	}
}

func TestGrants(t *testing.T) {
	p := loadGranted(t, "1m")
	if len(p.Grants) != 6 || !p.Grants[0].Enforced {
		t.Errorf("shown are the grants %+v", p.Grants)
	}
	opened, h := transformtest.Open(t, p.Transform, `{}`)
	now := time.Date(2026, 1, 2, 3, 4, 5, 6, time.UTC)
	h.SetNow(now)
	ask := asker(t, opened)
	for _, test := range []struct{ payload, want string }{
		{"c", strconv.FormatInt(now.UnixNano(), 10)},
		{"norders", "1"}, {"norders", "1"}, {"nOrders", "0"},
		{"gkey", "-1"}, {"pkey", "1"}, {"gkey", "key"}, {"pother", "1"}, {"pone too many", "0"}, {"dkey", "1"}, {"gkey", "-1"}, {"pkey", "1"},
		{"sdata", "-1"}, {"fdata", "-1"}, {"wdata", "4"}, {"sdata", "6"}, {"fdata", "\x00data"}, {"tdata", "0"}, {"sdata", "3"}, {"xdata", "0"}, {"xdata", "0"}, {"sdata", "-1"},
		{"w../data", "-1"}, {"w/tmp/data", "-1"}, {"s../data", "-2"},
	} {
		if got, err := ask(test.payload); err != nil || got != test.want {
			t.Errorf("%q gives %q, %v, want %q", test.payload, got, err, test.want)
		}
	}
	if counted := p.Status().Figures; len(counted) != 1 || counted["orders"] != 4 {
		t.Errorf("counted are %v", counted)
	}
	one, _ := ask("r")
	if other, _ := ask("r"); len(one) != 8 || one == other {
		t.Errorf("random are %x and %x", one, other)
	}
	if _, err := ask("lhello"); err != nil || !strings.Contains(h.Logged(), "hello") {
		t.Errorf("%v, logged is %q", err, h.Logged())
	}
	if _, err := ask("o"); !errors.Is(err, wasm.ErrTrap) {
		t.Errorf("memory that is not there: %v", err)
	}
	for range 300 {
		ask("lagain") //nolint:errcheck // the log is of interest
	}
	if n := strings.Count(h.Logged(), "again"); n == 0 || n > 250 {
		t.Errorf("%d of 300 lines are logged", n)
	}
}

// What a module must not be.
func TestRefusals(t *testing.T) {
	good, err := os.ReadFile("testdata/hostile.wasm")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	written := func(content []byte) string {
		path := filepath.Join(dir, "module.wasm")
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, test := range map[string]struct{ path, settings, want string }{
		"missing":         {"testdata/none.wasm", `{}`, "no such file"},
		"not granted":     {"testdata/granted.wasm", `{"grants": {"clock": true}}`, "missing grants: files, log, metrics, random, state"},
		"foreign":         {"testdata/foreign.wasm", `{}`, "imports getpid from env"},
		"other digest":    {"testdata/hostile.wasm", `{"sha256": "` + strings.Repeat("11", 32) + `"}`, "checksum"},
		"too little room": {"testdata/hostile.wasm", `{"limits": {"memory": "64K"}}`, "memory"},
		"empty":           {written(nil), `{}`, "not a WebAssembly module"},
		"no folder":       {"testdata/granted.wasm", `{"grants": {"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": "testdata/none"}}`, "granted folder"},
	} {
		t.Run(name, func(t *testing.T) {
			p, err := load(t, test.path, test.settings)
			if err == nil {
				_, err = p.Transform.Open(t.Context(), emptySettings(t, p), new(conformance.Host))
			}
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("error %v, want %q in it", err, test.want)
			}
		})
	}
	for n := range good {
		load(t, written(good[:n]), `{}`) //nolint:errcheck // that it returns is enough
		mutated := append([]byte(nil), good...)
		mutated[n] ^= 0x41
		load(t, written(mutated), `{}`) //nolint:errcheck // that it returns is enough
	}
}

func TestSingleFiles(t *testing.T) {
	const name = "testdata/files/single.txt"
	p, err := load(t, "testdata/granted.wasm", `{"grants": {"clock": true, "random": true, "log": true, "metrics": true, "state": 200, "files": ["`+name+`"]}}`)
	if err != nil {
		t.Fatal(err)
	}
	opened, _ := transformtest.Open(t, p.Transform, `{}`)
	for _, step := range [][2]string{{"w" + name, "-1"}, {"x" + name, "-1"}, {"s" + name, "3"}, {"f" + name, "ne"}, {"sdoc.go", "-1"}, {"fdoc.go", "-1"}} {
		if got, err := asker(t, opened)(step[0]); err != nil || got != step[1] {
			t.Errorf("%q gives %q, %v, want %q", step[0], got, err, step[1])
		}
	}
}
