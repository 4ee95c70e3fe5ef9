package process

import (
	"slices"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

func old(in *instance)      { in.old, in.kitless = true, true }
func buffered(in *instance) { in.buffered = true }

// owner returns the instance that has opened the last driver.
func (f *fleet) owner() string {
	opened := f.seen("open")
	return opened[len(opened)-1]
}

func TestCallsBehindALoadBalancerReachTheirDriverOnce(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]func(*instance){"current": usual, "old": old, "buffering proxy": buffered} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, kind, kind, kind)
			a := f.auth()
			owner := f.owner()
			for range 4 {
				want(t, "answered by", login(a, time.Second), owner)
			}
			want(t, "logins", len(f.seen("login")), 4)
			transformer := f.transformer(f.host)
			for range 5 {
				want(t, "results", transformer.try("ok ok"), "dropped dropped")
			}
			want(t, "messages", len(f.seen("message")), 10)
			s := f.store(t.Context())
			must(t, s.apply(0))
			must(t, s.Sync(t.Context()))
			want(t, "batches", f.seen("batches"), "[1]")
			elapse(time.Minute)
			want(t, "restarts", f.plugin.Status().Restarts, 0)
		})
	}
}

func TestFrozenInstanceIsPassedOverFromTheFirstCall(t *testing.T) {
	t.Parallel()
	for name, frozenFirst := range map[string]bool{"frozen before the opening": true, "frozen later": false} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, usual, func(in *instance) { in.frozen = frozenFirst })
			a := f.auth()
			owner := f.owner()
			f.edit(func() {
				other := slices.IndexFunc(f.instances, func(in *instance) bool { return in.name != owner })
				f.instances[other].frozen = true
				f.turn = other
			})
			want(t, "wait", took(func() { want(t, "answered by", login(a, time.Second), owner) }), hedgeDelay)
			want(t, "logins", len(f.seen("login")), 1)
			transformer := f.transformer(f.host)
			for range 4 {
				want(t, "results", transformer.try("ok"), "dropped")
			}
			want(t, "messages", len(f.seen("message")), 4)
		})
	}
}

func TestSingleInstanceGetsItsRequestsWithoutAnAcknowledgement(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		a := f.auth()
		f.edit(func() { f.instances[0].buffered = true })
		want(t, "answered by", login(a, time.Second), "a")
	})
}

func TestLoadBalancerThatAppearsLaterIsNoticedAtTheFirstMiss(t *testing.T) {
	t.Parallel()
	for _, call := range []string{"login", "batch"} {
		subtest(t, call, func(t *testing.T) {
			f := newFleet(t, usual)
			a, transformer := f.auth(), f.transformer(f.host)
			added := &instance{name: "b"}
			f.edit(func() { f.instances = append(f.instances, added) })
			for _, frozen := range []bool{false, true} {
				f.edit(func() { f.turn, added.frozen = 1, frozen })
				if call == "login" {
					want(t, "answered by", login(a, time.Second), "a")
				} else {
					want(t, "results", transformer.try("ok"), "dropped")
				}
			}
		})
	}
}

func TestDriverIsOpenedElsewhereWhenTheBalancerHasDroppedItsInstance(t *testing.T) {
	t.Parallel()
	for name, kind := range map[string]func(*instance){"current": usual, "old": old} {
		for _, call := range []string{"login", "batch"} {
			subtest(t, name+"/"+call, func(t *testing.T) {
				f := newFleet(t, kind)
				a, transformer := f.auth(), f.transformer(f.host)
				next := &instance{name: "b", manifest: fullManifest(), drivers: make(map[string]bool)}
				kind(next)
				f.edit(func() { f.instances = []*instance{next} })
				if call == "login" {
					want(t, "answered by", login(a, time.Second), "b")
				} else {
					want(t, "results", transformer.try("ok"), "dropped")
				}
				want(t, "restarts", f.plugin.Status().Restarts, 1)
			})
		}
	}
}

func TestDriverIsOpenedOnlyInAnInstanceWhoseManifestFits(t *testing.T) {
	t.Parallel()
	changed := func(in *instance) { in.manifest.Auth.Reads = []auth.AttemptField{auth.ReadsUser} }
	oldChanged := func(in *instance) {
		old(in)
		changed(in)
	}
	for name, test := range map[string]struct {
		instances  []func(*instance)
		owner, err string
	}{
		"one of three fits":  {[]func(*instance){changed, changed, usual}, "c", ""},
		"none fits":          {[]func(*instance){changed, changed}, "", "manifest has changed"},
		"old ones that vary": {[]func(*instance){old, oldChanged}, "", "have different manifests"},
		"an old and a new":   {[]func(*instance){oldChanged, oldChanged, usual}, "c", ""},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, test.instances...)
			f.plugin = (&source{endpoint: f, timing: defaultTiming, log: f.host.Log()}).load(fullManifest(),
				artefact.Sum{})
			for turn := range len(test.instances) {
				f.edit(func() { f.turn = turn })
				a, err := f.tryAuth(t.Context(), "{}")
				wantError(t, err, test.err)
				if err == nil {
					want(t, "answered by", login(a, time.Second), test.owner)
					must(t, a.Close(t.Context()))
				}
				want(t, "closed drivers", len(f.seen("close")), len(f.seen("open")))
			}
		})
	}
}

func TestOnlyAnOldKitIsMadeToSkipItsCountedIDs(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		kind        func(*instance)
		least, most int // calls of Open without a contract
		keepalives  int
	}{
		"current": {usual, 0, 0, 3},
		"old kit": {func(in *instance) { in.old = true }, 1 + samples, samples + maxSkips, 3},
		"no kit":  {old, 1, 1, 0},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, test.kind)
			f.auth()
			if skipped := len(f.seen("nothing")); skipped < test.least || skipped > test.most {
				t.Errorf("%d IDs were skipped", skipped)
			}
			elapse(time.Minute)
			want(t, "keepalives", len(f.seen("keepalive")), test.keepalives)
		})
	}
}

func TestRemoteComplaintIsARefusalWithoutSecrets(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		f.refusal = &pluginpb.Opened{
			Failure:    &pluginpb.Failure{Text: "invalid"},
			Complaints: []*pluginpb.Complaint{{Text: "no file hunter2-secret"}, {Text: "no other file"}},
		}
		_, err := f.tryAuth(t.Context(), `{"password": "hunter2-secret"}`)
		wantError(t, err, "no other file")
		if is[*option.InvalidError](err) || !is[*RefusedError](err) || hasText(err, "hunter2") || hasText(err, "\n") {
			t.Errorf("the error is %#v: %[1]v", err)
		}
	})
}

func TestUpgradedPluginMustOfferWhatTheLoadedOneDid(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		change func(*artefact.Manifest)
		misfit string // the contract
	}{
		"summaries and options": {func(m *artefact.Manifest) {
			m.Auth.Summary, m.Transform.Summary, m.Storage.Summary = "new", "new", "new"
			m.Auth.Options, m.Transform.Options = option.NewTable(), option.NewTable()
		}, ""},
		"higher limits":      {func(m *artefact.Manifest) { m.Storage.Limits = storage.Limits{Batch: 11} }, ""},
		"more capabilities":  {func(m *artefact.Manifest) { m.Storage.Capabilities |= storage.Local }, ""},
		"lower limit":        {func(m *artefact.Manifest) { m.Storage.Limits.Batch = 9 }, proto.Storage},
		"new limit":          {func(m *artefact.Manifest) { m.Storage.Limits.Label = 99 }, proto.Storage},
		"fewer capabilities": {func(m *artefact.Manifest) { m.Storage.Capabilities = 0 }, proto.Storage},
		"another name":       {func(m *artefact.Manifest) { m.Storage.Name = "other" }, proto.Storage},
		"no store":           {func(m *artefact.Manifest) { m.Storage = nil }, proto.Storage},
		"no authenticator":   {func(m *artefact.Manifest) { m.Auth = nil }, proto.Auth},
		"no transform":       {func(m *artefact.Manifest) { m.Transform = nil }, proto.Transform},
		"reads more":         {func(m *artefact.Manifest) { m.Transform.Reads = transform.Payload }, proto.Transform},
	} {
		for _, contract := range []string{proto.Auth, proto.Transform, proto.Storage} {
			loaded, current := fullManifest(), fullManifest()
			loaded.Storage.Limits = storage.Limits{Batch: 10, Record: 5}
			current.Storage.Limits = loaded.Storage.Limits
			test.change(&current)
			err := (&opening{contract: contract, manifest: loaded}).checkManifest(current)
			want(t, name+" as "+contract, err != nil, contract == test.misfit)
			want(t, "needs a restart", hasText(err, "restart the server"), err != nil && contract == proto.Storage)
		}
	}
}
