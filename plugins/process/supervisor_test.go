package process

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/plugins/host/pluginsettings"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

func is[E error](err error) bool {
	_, found := errors.AsType[E](err)
	return found
}

func hasText(err error, text string) bool { return err != nil && strings.Contains(err.Error(), text) }

// status returns the state, the open drivers and the restarts of the plugin.
func (f *fleet) status() []any {
	elapse(0)
	s := f.plugin.Status()
	return []any{s.State, s.Instances, s.Restarts}
}

func TestCallWaitsForARestartAndIsRepeatedOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		a := f.auth()
		want(t, "status", f.status(), []any{artefact.Running, 1, 0})
		f.note("crash at the next login")
		want(t, "answered by", login(a, time.Second), "a")
		want(t, "status", f.status(), []any{artefact.Running, 1, 1})
		want(t, "running since", time.Since(f.plugin.Status().Since), "0s")
		f.note("crash at the next login")
		f.note("crash at the next login")
		wantError(t, errors.New(login(a, time.Second)), crashed)
		want(t, "logins", len(f.seen("login")), 4)
		f.crash(true)
		want(t, "while it is down", login(a, time.Second), "the plugin is unavailable: the instance is gone")
		want(t, "status", f.status(), []any{artefact.Restarting, 0, 2})
		must(t, a.Close(t.Context()))
		want(t, "after Close", login(a, time.Second), errClosed)
		want(t, "status", f.status(), []any{artefact.Idle, 0, 0})
	})
}

func TestPluginThatKeepsFailingIsStoppedAndTriedRarely(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		a := f.auth()
		f.crash(true)
		elapse(3 * time.Minute)
		want(t, "status", f.status(), []any{artefact.Stopped, 0, 0})
		want(t, "quick restarts", f.logged("Plugin is down"), defaultTiming.starts)
		want(t, "wait of a call",
			took(func() { want(t, "call", login(a, time.Hour), ErrStopped.Error()+": the instance is gone") }), "0s")
		f.crash(false)
		elapse(stoppedRetry)
		want(t, "answered by", login(a, time.Second), "a")
		f.crash(false)
		elapse(defaultTiming.first)
		want(t, "status after a call has succeeded", f.status(), []any{artefact.Running, 1, 2})
		want(t, "recoveries in the log", f.logged("Plugin recovered"), 2)
	})
}

func TestCrashesCountOnlyUntilThePluginHasPassedAHealthCheck(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		life  time.Duration
		state artefact.State
	}{"short lives": {time.Second, artefact.Stopped}, "long lives": {11 * time.Second, artefact.Restarting}} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, usual)
			f.auth()
			for range defaultTiming.starts + 1 {
				for f.status()[0] != artefact.Running {
					elapse(100 * time.Millisecond)
				}
				elapse(test.life)
				f.crash(false)
				elapse(0)
			}
			want(t, "state", f.status()[0], test.state)
		})
	}
}

func TestPluginThatWorksButRefusesIsNeverStopped(t *testing.T) {
	t.Parallel()
	for reason, change := range map[string]func(*fleet){
		"no licence": func(f *fleet) {
			f.refusal = &pluginpb.Opened{Failure: &pluginpb.Failure{Text: "no licence"}}
		},
		"manifest has changed": func(f *fleet) { f.instances[0].manifest.Auth = nil },
	} {
		subtest(t, reason, func(t *testing.T) {
			f := newFleet(t, usual)
			f.auth()
			f.edit(func() { change(f) })
			f.crash(false)
			elapse(4 * time.Minute)
			want(t, "state", f.status()[0], artefact.Restarting)
			wantError(t, f.plugin.Status().Reason, reason)
		})
	}
}

func TestPluginThatFailsItsHealthCheckIsReplaced(t *testing.T) {
	bubble(t, func(t *testing.T) {
		f := newFleet(t, usual)
		a := f.auth()
		f.freeze(true)
		want(t, "call", login(a, time.Second), context.DeadlineExceeded)
		elapse(defaultTiming.check + defaultTiming.answer - time.Second)
		wantError(t, f.plugin.Status().Reason, errHangs.Error())
		elapse(defaultTiming.start + time.Second)
		want(t, "state after a start that took too long", f.status()[0], artefact.Restarting)
		f.freeze(false)
		want(t, "answered by", login(a, time.Minute), "a")
		f.freeze(true)
		want(t, "wait of Close", took(func() { wantError(t, a.Close(t.Context()), errHangs.Error()) }), "5.1s")
	})
}

func TestRestartOnRequestKeepsTheOldPluginUnlessTheNewOneOpens(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		f := newFleet(t, usual)
		f.auth()
		a := f.auth()
		f.seen("open")
		must(t, f.plugin.Restart(ctx))
		want(t, "closed and opened", []any{f.seen("close"), f.seen("open")}, "[[a a] [a a]]")
		want(t, "status", f.status(), []any{artefact.Running, 2, 0})

		f.edit(func() { f.instances[0].manifest.Auth = nil })
		wantError(t, f.plugin.Restart(ctx), "manifest has changed")
		want(t, "kept", []any{f.logged("Keeping the old plugin"), f.status()}, []any{1, []any{artefact.Running, 2, 0}})
		f.edit(func() { f.refusal = &pluginpb.Opened{Failure: &pluginpb.Failure{Text: "no licence"}} })
		wantError(t, f.plugin.Restart(ctx), "reopening the old plugin failed: no licence")
		f.edit(func() { f.refusal, f.instances[0].manifest = nil, fullManifest() })

		f.crash(true)
		elapse(3 * time.Minute)
		wantError(t, f.plugin.Restart(ctx), "the instance is gone")
		want(t, "quick restarts begin again", f.logged("Plugin is down") > 2*defaultTiming.starts, true)
		f.crash(false)
		want(t, "wait", took(func() { must(t, f.plugin.Restart(ctx)) }), "0s")
		want(t, "answered by", login(a, time.Second), "a")

		f.freeze(true)
		time.AfterFunc(time.Second, func() { f.freeze(false) })
		must(t, f.plugin.Restart(ctx))
		want(t, "errors", f.logged("was not closed properly"), 1)
		f.freeze(true)
		impatient, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		wantError(t, f.plugin.Restart(impatient), "deadline exceeded")
		wantError(t, f.plugin.Restart(impatient), "deadline exceeded")
	})
}

func TestReloadDuringAnOutageKnowsThatItsSettingsAreNotToBlame(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*fleet){
		"down": func(f *fleet) { f.crash(true) }, "frozen": func(f *fleet) { f.freeze(true) },
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, usual)
			f.auth()
			fail(f)
			var err error
			wait := took(func() { _, err = f.tryAuth(t.Context(), "{}") })
			want(t, "outage with the same settings", outage.Is(err), true)
			want(t, "has waited briefly", wait <= defaultTiming.answer+secondStartTimeout, true)
			_, err = f.tryAuth(t.Context(), `{"password": "other"}`)
			want(t, "outage with other settings", []bool{err != nil, outage.Is(err)}, "[true false]")

			trusted, err := f.tryAuth(pluginsettings.Trust(t.Context()), `{"password": "other"}`)
			must(t, err)
			want(t, "status", f.status(), []any{artefact.Restarting, 0, 0})
			f.freeze(false)
			f.crash(false)
			want(t, "answered by", login(trusted, time.Minute), "a")
		})
	}
}

func TestResetsOfAProxyAreReportedWhileTheyAreFrequent(t *testing.T) {
	t.Parallel()
	tooLarge := status.Error(codes.Unknown, httpStatusText+"413 (Request Entity Too Large); <html>")
	trailers := status.Error(codes.Internal, "server closed the stream without sending trailers")
	for name, test := range map[string]struct {
		instances int
		method    string
		err       error
		times     int
		warnings  int
		reason    string
	}{
		"of the session":          {1, "Open", errTestReset, 4, 3, "a proxy keeps ending"},
		"of a lane":               {1, "Transform", trailers, 3, 3, "without sending trailers"},
		"two":                     {1, "Transform", errTestReset, 2, 2, ""},
		"one for size":            {1, "Transform", tooLarge, 1, 1, "413 (Request Entity Too Large)"},
		"crashes":                 {1, "", errGone, 3, 0, ""},
		"in an upgrade of a pool": {2, "", errTestReset, 3, 0, ""},
	} {
		subtest(t, name, func(t *testing.T) {
			f := newFleet(t, []func(*instance){usual, usual}[:test.instances]...)
			transformer := f.transformer(f.host)
			for range test.times {
				want(t, "results", transformer.try("ok"), "dropped")
				f.end(test.method, test.err)
				elapse(2 * time.Second)
			}
			want(t, "warnings", f.logged("A proxy has ended a stream"), test.warnings)
			wantError(t, f.plugin.Status().Reason, test.reason)
			want(t, "the error page is quoted", f.logged("<html>"), 0)
			elapse(resetWindow)
			wantError(t, f.plugin.Status().Reason, "")
		})
	}
}

func TestRestartAfterAReloadRunsOnlyAPluginThatTheReloadHasAccepted(t *testing.T) {
	for name, c := range map[string]struct{ refusal, batches string }{
		"refused":  {"no licence", "[[1] []]"},
		"accepted": {"", "[[] [1]]"},
	} {
		subtest(t, name, func(t *testing.T) {
			ctx := t.Context()
			next, f := newFleet(t, usual), newFleet(t, usual)
			s := f.store(ctx)
			if c.refusal != "" {
				next.refuse(c.refusal)
			}
			wantError(t, next.plugin.Storage.(*storageDriver).Adopt(ctx, s.store), c.refusal)
			next.edit(func() { next.refusal = nil }) // so that a restart of the wrong plugin would succeed
			f.crash(false)
			next.crash(false)
			elapse(time.Minute)
			want(t, "restarts", s.currentStatus().Restarts, 1)
			must(t, s.reopen(ctx))
			must(t, s.apply(0))
			want(t, "batches", []any{f.seen("batches"), next.seen("batches")}, c.batches)
		})
	}
}
