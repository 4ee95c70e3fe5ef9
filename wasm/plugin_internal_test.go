package wasm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

func authManifest(capabilities auth.Capability) artefact.Manifest {
	return artefact.Manifest{Auth: &auth.Description{
		Name: "puppet", Reads: []auth.AttemptField{auth.ReadsUser}, Options: puppetOptions, Capabilities: capabilities,
	}}
}

func openAuth(t *testing.T, p *artefact.Plugin, s *stage) *authenticator {
	t.Helper()
	a, err := p.Auth.Open(t.Context(), settingsOf(t, puppetOptions, "{}"), s)
	must(t, err)
	return a.(*authenticator)
}

func TestProgramIsUnloadedASecondAfterItsLastDriver(t *testing.T) {
	bubble(t, func(t *testing.T) {
		p, _, _ := loadPuppet(t, authManifest(0), "{}")
		status := func() []any {
			loading := &p.Auth.(*authDriver).plugin.loading
			loading.Lock()
			defer loading.Unlock()
			return []any{p.Status().State, time.Since(p.Status().Since), p.Auth.(*authDriver).plugin.program != nil}
		}
		elapse(time.Minute)
		first := openAuth(t, p, newStage())
		elapse(time.Minute)
		second := openAuth(t, p, newStage())
		want(t, "instances and memory", []any{p.Status().Instances, p.Status().Memory}, []any{2, 2 * 17 * pageSize})
		must(t, first.Close(t.Context()))
		elapse(time.Minute)
		want(t, "with one of two drivers", status(), []any{artefact.Running, "2m0s", true})
		must(t, second.Close(t.Context()))
		elapse(unloadDelay / 2)
		want(t, "just closed", status(), []any{artefact.Idle, "500ms", true})
		must(t, openAuth(t, p, newStage()).Close(t.Context()))
		elapse(unloadDelay / 2)
		want(t, "just closed again", status(), []any{artefact.Idle, "500ms", true})
		elapse(unloadDelay / 2)
		want(t, "unused", status(), []any{artefact.Idle, "1s", false})
		must(t, openAuth(t, p, newStage()).Close(t.Context()))
	})
}

func TestCodeOfADeployedModuleIsCachedOnlyWhileItIsUsed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, _ := newPuppet()
		module, err := WithManifest(module, artefact.Manifest{Transform: &transform.Description{
			Name: "puppet", Hooks: transform.OnPublish, Options: puppetOptions,
		}})
		must(t, err)
		a := artefactWith(t, "{}")
		a.Content, a.Cache = string(module), t.TempDir()
		parent := filepath.Join(a.Cache, "wasm", deployedCache)
		for name, age := range map[string]time.Duration{"recent": time.Hour, "stale": staleCache + time.Hour} {
			must(t, os.MkdirAll(filepath.Join(parent, name), 0o700))
			must(t, os.Chtimes(filepath.Join(parent, name), time.Time{}, time.Now().Add(-age)))
		}
		folders := func() int {
			elapse(2 * unloadDelay)
			entries, err := os.ReadDir(parent)
			must(t, err)
			return len(entries)
		}
		var drivers []transform.Transformer
		for range 2 {
			p, err := Runtime{}.Load(t.Context(), a)
			must(t, err)
			opened, err := p.Transform.Open(t.Context(), settingsOf(t, puppetOptions, "{}"), newStage())
			must(t, err)
			drivers = append(drivers, opened)
		}
		for _, opened := range drivers {
			want(t, "folders while it is used", folders(), 2)
			must(t, opened.Close(t.Context()))
		}
		want(t, "folders afterwards", folders(), 1)
	})
}

func TestEveryCallOfAnAuthenticatorReachesItsOneInstance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx, s := t.Context(), newStage()
		s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
			switch q.Account {
			case "bad":
				return errors.New("no such file")
			case "A":
				r.Account = &auth.Account{Name: "A"}
			}
			if q.Call == frame.Tick {
				time.Sleep(time.Millisecond)
				s.note("tick %d", p.count())
				return p.callHost(frame.Appeal{Call: frame.Announce, Change: host.Change{Key: "k"}}).Failure
			}
			r.Document, r.Kept = []byte(q.Account), []auth.Kept{{Account: "A"}}
			r.Saved = auth.Saved{Account: q.Account + string(q.Document), Skipped: q.Origin == auth.Copied}
			r.Deleted.By = string(q.Document)
			if q.Request != nil {
				r.Decision = auth.Decision{Outcome: auth.Reject, Detail: q.Request.Subject}
			}
			return nil
		}
		p, _, _ := loadPuppet(t, authManifest(auth.ResolvesAccounts|auth.KeepsDocuments),
			`{"limits": {"instances": 4}}`)
		a := openAuth(t, p, s)
		defer a.Close(ctx)
		var results []any
		add := func(result any, err error) { results = append(results, result, err) }
		add(a.Document(ctx, "A"))
		add(a.Document(ctx, "B"))
		add(a.Save(ctx, "A", []byte("1"), auth.Copied))
		add(a.Delete(ctx, []byte("operator")))
		add(a.Resolve(ctx, "bad"))
		want(t, "results", results,
			"[[65] <nil> [66] <nil> {A1 true false} <nil> {operator [] 0} <nil> <nil> no such file]")
		account, err := a.Resolve(ctx, "A")
		want(t, "account", []any{account.Name, err}, "[A <nil>]")
		_, err = a.Resolve(ctx, "B")
		wantError(t, err, auth.ErrUnknownAccount.Error())
		kept, err := a.List(ctx)
		want(t, "list", []any{kept[0].Account, err}, "[A <nil>]")
		for range 3 {
			decision, err := a.Authorize(ctx, &auth.Request{Subject: "s"})
			want(t, "decision", []any{decision.Detail, err}, "[s <nil>]")
		}
		var ticks sync.WaitGroup
		for range 3 {
			ticks.Go(func() { _ = a.Tick(ctx) })
		}
		ticks.Wait()
		want(t, "ticks", []any{s.seen(), len(s.Announced())}, "[[tick 1 tick 2 tick 3] 3]")
	})
}

func TestQuestionsLeaveInstancesToLoginsAndSurplusOnesAreClosed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, release := newStage(), make(chan struct{})
		s.call = func(_ puppet, q *frame.Question, r *frame.Reply) error {
			if q.Call == frame.Authorize {
				<-release
			}
			r.Decision.Outcome, r.Verdict.Outcome = auth.Reject, auth.Reject
			return nil
		}
		p, _, _ := loadPuppet(t, authManifest(auth.Authorizes), `{"limits": {"instances": 4}}`)
		a := openAuth(t, p, s)
		defer a.Close(t.Context())
		for range 2 {
			for range 2 {
				go func() { _, _ = a.Authorize(t.Context(), &auth.Request{}) }()
			}
			elapse(0)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := a.Authorize(ctx, &auth.Request{})
			cancel()
			wantError(t, err, "deadline exceeded")
			_, err = a.Authenticate(t.Context(), &auth.Attempt{})
			must(t, err)
			release <- struct{}{}
			release <- struct{}{}
			var instances []int
			for elapse(time.Second); len(instances) < 4; elapse(idleTime) {
				instances = append(instances, p.Status().Instances)
			}
			want(t, "instances over time", instances, "[3 2 1 1]")
		}
	})
}

func TestManifestIsEmbeddedOnce(t *testing.T) {
	t.Parallel()
	plain, _ := newPuppet()
	module := plain
	for _, version := range []string{"1", "2"} {
		var err error
		module, err = WithManifest(module, artefact.Manifest{Version: version, Auth: &auth.Description{Name: "test"}})
		must(t, err)
		m, err := manifestIn(module)
		want(t, "version", []any{m.Version, err}, []any{version, nil})
	}
	for _, size := range []int{preambleSize - 1, preambleSize + 2} {
		_, err := WithManifest(plain[:size], artefact.Manifest{})
		wantError(t, err, "truncated")
		_, err = manifestIn(plain[:size])
		wantError(t, err, artefact.ErrNoManifest.Error())
	}
	_, err := manifestIn(fmt.Appendf(module[:len(module)-1:len(module)-1], "]"))
	wantError(t, err, "section "+ManifestSection)
}

func TestModuleThatDoesNotDescribeItselfIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := artefactWith(t, "{}")
		module, _ := newPuppet()
		a.Location = filepath.Join(t.TempDir(), "puppet.wasm")
		must(t, os.WriteFile(a.Location, module, 0o600))
		_, err := Runtime{}.Load(t.Context(), a)
		wantError(t, err, "does not return one from Describe")
	})
}

func TestModuleThatDoesNotFitTheHostIsRefusedWithTheCause(t *testing.T) {
	t.Parallel()
	for _, test := range []struct{ name, replacement, err string }{
		{"puppet", "nosuch", "imports nosuch from " + moduleTrellis + ", which the broker does not provide"},
		{"puppet", "__wbg_", bindgenRemedy},
		{"puppet", "random", "imports random from " + moduleTrellis + " with the wrong signature"},
		{exportMarker, markerPrefix + "9", "with a matching kit"},
		{exportMarker, strings.ToUpper(exportMarker), "does not export the ABI version marker"},
		{exportCall, strings.ToUpper(exportCall), "does not export the function " + exportCall},
	} {
		subtest(t, test.replacement, func(t *testing.T) {
			module, _ := newPuppet()
			a := artefactWith(t, "{}")
			a.Location = filepath.Join(t.TempDir(), "puppet.wasm")
			module = bytes.Replace(module, []byte(test.name), []byte(test.replacement), 1)
			must(t, os.WriteFile(a.Location, module, 0o600))
			_, err := Runtime{}.Load(t.Context(), a)
			wantError(t, err, test.err)
			want(t, "is ErrGuest", errors.Is(err, ErrGuest), true)
		})
	}
}
