package wasm

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// puppetScript is a script for a puppet as the interpreter.
type puppetScript struct{}

func (puppetScript) Settings(config []byte, _ []artefact.Grant) []byte { return config }
func (puppetScript) Explain(report string) (text, place string)        { return "(" + report + ")", "line 1" }

func newPuppetInterpreter() *Interpreter {
	module, _ := newPuppet()
	return NewInterpreter(module)
}

// scriptStage plays a script whose top level sets its variable to 1, and whose messages do what they say.
func scriptStage() *stage {
	s := newStage()
	s.call = func(p puppet, _ *frame.Question, _ *frame.Reply) error {
		s.note("top level")
		p.grow(pageSize)
		p.count()
		return nil
	}
	s.message = func(p puppet, payload string) (string, error) {
		switch action, _, _ := strings.Cut(payload, "."); action {
		case "throws":
			return "", errors.New("SyntaxError: " + payload)
		case "splits":
			return "", errors.New("2000" + tooManyParts + "1024")
		case "traps":
			return "", errTrap
		case "dawdles":
			time.Sleep(time.Minute)
			return "", errTrap
		case "grows":
			if !p.grow(2 << 20) {
				return "", errTrap
			}
		case "allocates":
			if !p.grow(1 << 20) {
				return "", errors.New("InternalError")
			}
		}
		return fmt.Sprint(p.count()), nil
	}
	return s
}

func openScript(
	ctx context.Context, t *testing.T, s *stage, settings string,
) (scriptTransformer, *artefact.Plugin, error) {
	description := transform.Description{Name: "script", Hooks: transform.OnPublish, Reads: transform.Payload}
	p, err := newPuppetInterpreter().Load(artefactWith(t, settings), description, puppetScript{})
	if err != nil {
		return scriptTransformer{}, nil, err
	}
	opened, err := p.Transform.Open(ctx, settingsOf(t, puppetOptions, withPassword), s)
	if err != nil {
		want(t, "state after a failure", p.Status().State, artefact.Idle)
		return scriptTransformer{}, p, err
	}
	t.Cleanup(func() { _ = opened.Close(context.Background()) })
	return opened.(scriptTransformer), p, nil
}

func TestEachAccountGetsACopyOfTheScriptsTopLevel(t *testing.T) {
	t.Parallel()
	for name, runs := range map[string]int{"copied": 1, "run again after random numbers": 4} {
		subtest(t, name, func(t *testing.T) {
			s := scriptStage()
			topLevel := s.call
			s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
				if runs > 1 {
					functions["random"].run(p.instance, []uint64{puppetAppeal, 8})
				}
				return topLevel(p, q, r)
			}
			script, p, err := openScript(t.Context(), t, s, "{}")
			must(t, err)
			counts := func(account string) []string {
				reasons, err := try(t.Context(), script, account, "a b")
				must(t, err)
				return reasons
			}
			want(t, "counts", [][]string{counts("A"), counts("B"), counts("A")}, "[[2 3] [2 3] [4 5]]")
			want(t, "instances", p.Status().Instances, 2)
			script.ForgetAccount("A")
			script.ForgetAccount("unknown")
			want(t, "instances after one account is gone", p.Status().Instances, 1)
			want(t, "counts of the new account", counts("A"), "[2 3]")
			want(t, "runs of the top level", len(s.seen()), runs)
			d := p.Transform.Describe()
			want(t, "description", []bool{d.State == transform.Stateful, d.Effects}, "[true false]")
		})
	}
}

func TestFailureOfAScriptCostsOnlyItsMessage(t *testing.T) {
	t.Parallel()
	const thrown, small = "script error at line 1", `{"limits": {"memory": "3MB"}}`
	large := "grows." + strings.Repeat("x", 100<<10)
	for name, test := range map[string]struct {
		settings, payloads string
		reasons, err       string
		restarts           int
		next               string // the count of a further message
	}{
		"exception":          {"{}", "a throws b", "[2 " + thrown + " 3]", "(SyntaxError: throws)", 0, "[4]"},
		"too many parts":     {"{}", "splits", "[" + thrown + ": " + partsLimit + "]", "2000", 0, "[2]"},
		"trap":               {"{}", "a traps b", "[2 trap 2]", "(stack)", 2, "[3]"},
		"out of memory":      {small, "grows", "[out of memory]", "ran out of memory (stack)", 1, "[2]"},
		"within the memory":  {small, "allocates", "[2]", "", 0, "[3]"},
		"no memory left":     {small, "allocates allocates a", "[2 " + thrown + " 3]", "InternalError", 0, "[4]"},
		"large, with limit":  {small, large, "[out of memory]", "ran out of memory", 1, "[2]"},
		"keeps failing":      {"{}", "dawdles dawdles dawdles a", "", "keeps failing", 0, "[2]"},
		"grown beyond usual": {"{}", strings.Repeat("grows ", 31) + large, "", "", 0, "[2]"},
	} {
		subtest(t, name, func(t *testing.T) {
			script, p, err := openScript(t.Context(), t, scriptStage(), test.settings)
			must(t, err)
			reasons, err := try(t.Context(), script, "A", test.payloads)
			wantError(t, err, test.err)
			if test.reasons != "" {
				want(t, "reasons", reasons, test.reasons)
				want(t, "restarts", p.Status().Restarts, test.restarts)
			}
			reasons, err = try(t.Context(), script, "A", "a")
			want(t, "next count", []any{reasons, err}, []any{test.next, nil})
			want(t, "state", p.Status().State, artefact.Running)
		})
	}
}

func TestEachFailedMessageOfAScriptHasItsOwnError(t *testing.T) {
	bubble(t, func(t *testing.T) {
		script, _, err := openScript(t.Context(), t, scriptStage(), "{}")
		must(t, err)
		_, err = try(t.Context(), script, "A", "throws.first a throws.second")
		failures, _ := errors.AsType[messageErrors](err)
		wantError(t, failures.ErrorOf(0), "first")
		wantError(t, failures.ErrorOf(2), "second")
		want(t, "what the log may show", redact.Summarized(failures.ErrorOf(2)),
			"script error at line 1: SyntaxError, as for a payload that is not JSON")
	})
}

func TestScriptThatCannotStartIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	for reason, test := range map[string]struct {
		settings string
		topLevel error
	}{
		"(ReferenceError)":            {"{}", errors.New("ReferenceError")},
		"(stack)":                     {"{}", errTrap},
		"cannot have the grant files": {fmt.Sprintf(`{"grants": {"files": %q}}`, t.TempDir()), nil},
	} {
		subtest(t, reason, func(t *testing.T) {
			s := newStage()
			s.call = func(puppet, *frame.Question, *frame.Reply) error { return test.topLevel }
			_, _, err := openScript(t.Context(), t, s, test.settings)
			wantError(t, err, reason)
		})
	}
}

func TestTenantPaysForAScriptsMemoryUntilItIsClosed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		budgets := new(budget.Table)
		limit := func(memory int64) {
			budgets.SetLimits(func(string) budget.Limits { return budget.Limits{Memory: memory} })
		}
		account := budgets.Of("A")
		ctx := budget.With(t.Context(), budget.Payer{Account: account})
		limit(100 << 10)
		_, _, err := openScript(ctx, t, scriptStage(), "{}")
		want(t, fmt.Sprint("refused with ", err), budget.IsRefusal(err), true)
		limit(8 << 20)
		free := account.Spare()
		script, p, err := openScript(ctx, t, scriptStage(), "{}")
		must(t, err)
		want(t, "the snapshot is charged", free-account.Spare() >= 2*pageSize, true)
		reasons, err := try(ctx, script, "A", strings.Repeat("allocates ", 10))
		want(t, fmt.Sprint("refused with ", err), budget.IsRefusal(err), true)
		want(t, "first count", reasons[0], 2)
		want(t, "the publisher learns the cause", strings.Contains(reasons[9], "memory"), true)
		for range 2 { // an idle instance gives way, each time
			want(t, "instances", p.Status().Instances, 1)
			other := budget.WorkingSet{Account: account}
			must(t, other.Grow(ctx, 4<<20))
			other.Release()
			want(t, "instances after a shortage", p.Status().Instances, 0)
			_, err = try(ctx, script, "A", "grows grows")
			must(t, err)
		}
		must(t, script.Close(ctx))
		want(t, "free memory", account.Spare(), free)
	})
}

// loginStage plays a script that does what the user's name says. It accepts other users, with its count as the key.
func loginStage() *stage {
	s := newStage()
	s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
		count, action := p.count(), ""
		switch q.Call {
		case frame.Authenticate:
			action = q.Attempt.User
			s.note("%s", q.Attempt.Nonce)
		case frame.Authorize:
			action = q.Request.Subject
			r.Decision = auth.Decision{Outcome: auth.Reject, Detail: action}
		}
		identity := &auth.Identity{User: "user", Key: fmt.Sprint(count)}
		r.Verdict = auth.Verdict{Outcome: auth.Accept, Identity: identity}
		switch does := func(word string) bool { return strings.Contains(action, word) }; {
		case does("traps"):
			return errTrap
		case does("throws"):
			p.callHost(frame.Appeal{Call: frame.Sign})                             // not granted
			p.callHost(frame.Appeal{Call: frame.VerifyPassword, Key: "$unknown$"}) // no hash
			return errors.New("Error")
		case does("outage"):
			return p.callHost(frame.Appeal{Call: frame.Lookup, Bucket: "down"}).Failure
		case does("announces"):
			p.callHost(frame.Appeal{Call: frame.Announce, Change: host.Change{Key: "key"}})
		case does("grows"):
			p.grow(pageSize)
		case does("placeholder"):
			identity.Permissions = &auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"a.{{user()}}"}}}
		case does("permitted"):
			identity.Permissions = &auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"a.user"}}}
		case does("tells"):
			r.Verdict = auth.Verdict{Outcome: auth.Reject, Detail: "not hunter2-secret"}
		}
		return nil
	}
	return s
}

func openLogin(t *testing.T, s host.Host) (*scriptAuthenticator, *artefact.Plugin) {
	p, err := newPuppetInterpreter().LoadAuth(artefactWith(t, "{}"), auth.Description{Name: "script"}, puppetScript{})
	must(t, err)
	a, err := p.Auth.Open(t.Context(), settingsOf(t, puppetOptions, withPassword), s)
	must(t, err)
	t.Cleanup(func() { must(t, a.Close(context.Background())) })
	return a.(*scriptAuthenticator), p
}

func TestNoLoginOfAScriptSeesAnEarlierOne(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, p := openLogin(t, loginStage())
		for _, test := range []struct {
			user, result, err string
			instances         int
		}{
			{"first", "accepted with 2", "", 1},
			{"permitted", "accepted with 2", "", 1},
			{"grows", "accepted with 2", "", 0},
			{"throws", "script error: (Error)", "", 1},
			{"outage", "", "the bucket is down", 1},
			{"throws", "script error: (Error)", "", 1},
			{"traps", "", "(stack)", 0},
			{"placeholder", "{{user()}} is not replaced", "", 1},
			{"tells", "not ", "", 1},
		} {
			verdict, err := a.Authenticate(t.Context(), &auth.Attempt{User: test.user})
			wantError(t, err, test.err)
			result := verdict.Detail
			if verdict.Outcome == auth.Accept {
				result = "accepted with " + verdict.Identity.Key
			}
			if !strings.Contains(result, test.result) || strings.Contains(result, "hunter2") {
				t.Errorf("%s: %q, want %q", test.user, result, test.result)
			}
			status := p.Status()
			want(t, "after "+test.user, []any{status.Instances, status.State == artefact.Failing},
				[]any{test.instances, test.user == "traps"})
		}
	})
}

func TestScriptAnswersQuestionsAboutSubjects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, p := openLogin(t, loginStage())
		for range 2 * a.pool.limit {
			for subject, test := range map[string]struct{ detail, err string }{
				"hunter2-secret": {`"queue":"workers"`, ""},
				"throws":         {"script error: (Error)", ""},
				"outage":         {"", "the bucket is down"},
				"traps":          {"", "(stack)"},
			} {
				decision, err := a.Authorize(t.Context(), &auth.Request{Subject: subject, Queue: "workers"})
				wantError(t, err, test.err)
				if !strings.Contains(decision.Detail, test.detail) || strings.Contains(decision.Detail, "hunter2") {
					t.Errorf("%s: %+v, want %q", subject, decision, test.detail)
				}
				want(t, "rejected", decision.Outcome == auth.Reject, err == nil)
			}
		}
		want(t, "at most one instance", p.Status().Instances <= 1, true)
	})
}

func TestScriptsAnnouncementFollowsItsLoginButNoRecheck(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := loginStage()
		a, _ := openLogin(t, s)
		for _, attempt := range []auth.Attempt{
			{User: "announces", Nonce: []byte("nonce")}, {User: "announces", Recheck: true},
			{User: "announces", Before: &auth.Identity{}}, {User: "quiet"},
		} {
			_, err := a.Authenticate(t.Context(), &attempt)
			must(t, err)
		}
		want(t, "details", fmt.Sprintf("%q", s.seen()), `["" "{\"recheck\":true}" "" ""]`)
		want(t, "announced at once", s.Announced(), "[]")
		elapse(announceDelay)
		want(t, "announced", s.Announced(), []host.Change{{Key: "key"}})
		want(t, "warnings", s.Logged(), "")
	})
}

func TestHostComputesForAGuestThatPaysOrAuthenticates(t *testing.T) {
	bubble(t, func(t *testing.T) {
		hash, err := bcrypt.GenerateFromPassword([]byte("data"), bcrypt.MinCost)
		must(t, err)
		mac := hmac.New(sha256.New, []byte("key"))
		mac.Write([]byte("data"))
		s := newStage()
		s.AnswerWith(func(_ context.Context, _ host.Server, r host.Request) ([]byte, error) { return r.Body, nil })
		server, _ := s.Server()
		signature, _ := s.Sign([]byte("data"))
		sum := sha256.Sum256([]byte("data"))
		check := func(p puppet) {
			call := func(a frame.Appeal) frame.Ruling {
				a.Data = append(a.Data, "data"...)
				return p.callHost(a)
			}
			sealed := call(frame.Appeal{Call: frame.Seal, Key: server.XKey}).Data
			s.note("%v", []bool{
				string(call(frame.Appeal{Call: frame.SHA256}).Data) == string(sum[:]),
				hmac.Equal(call(frame.Appeal{Call: frame.HMAC, Key: "key"}).Data, mac.Sum(nil)),
				call(frame.Appeal{Call: frame.Server}).Server.ID == server.ID,
				string(call(frame.Appeal{Call: frame.Sign}).Data) == string(signature),
				string(p.callHost(frame.Appeal{Call: frame.Unseal, Key: server.XKey, Data: sealed}).Data) == "data",
				string(call(frame.Appeal{Call: frame.Ask, Request: host.Request{Body: []byte("echo")}}).Data) == "echo",
				string(call(frame.Appeal{Call: frame.Lookup, Bucket: "b", Key: "k"}).Data) == "b/k",
				call(frame.Appeal{Call: frame.Increment, Delta: 2, TTL: time.Minute}).Count == 62,
				call(frame.Appeal{Call: frame.Open}).Failure != nil,
			})
			verified := call(frame.Appeal{Call: frame.VerifyPassword, Key: string(hash)})
			s.note("%t %t", verified.Found, errors.Is(verified.Failure, host.ErrNotGranted))
		}
		const allRight = "[true true true true true true true true true]"
		s.call = func(p puppet, _ *frame.Question, _ *frame.Reply) error {
			check(p)
			return nil
		}
		openLogin(t, s)
		want(t, "results of an authenticator", s.seen(), []string{allRight, "true false"})

		s.call = nil
		s.message = func(p puppet, payload string) (string, error) {
			if payload == "checks" {
				check(p)
			} else {
				p.callHost(frame.Appeal{Call: frame.SHA256, Data: make([]byte, 10_000)})
			}
			return "done", nil
		}
		script, _, err := openScript(t.Context(), t, s, `{"limits": {"fuel": 100000}}`)
		must(t, err)
		_, err = try(t.Context(), script, "A", "checks")
		want(t, "results of a transform", []any{s.seen(), err}, []any{[]string{allRight, "false true"}, nil})
		_, err = try(t.Context(), script, "A", "hashes")
		want(t, "out of fuel", errors.Is(err, ErrFuel), true)
	})
}

func loadScript(t *testing.T, settings string) *artefact.Plugin {
	t.Helper()
	p, err := newPuppetInterpreter().Load(artefactWith(t, settings), *transformManifest(0).Transform, puppetScript{})
	must(t, err)
	return p
}

func TestDefaultLimitsOfAScriptGrowWithItsMessage(t *testing.T) {
	t.Parallel()
	for settings, limits := range map[string]string{
		"{}": "[2000000 2.8s 79908864]",
		`{"limits": {"fuel": 5000000, "timeout": "2s", "memory": "4MB"}}`: "[5000 2s 4194304]",
	} {
		subtest(t, settings, func(t *testing.T) {
			s := newStage()
			s.message = func(p puppet, _ string) (string, error) {
				return fmt.Sprint(p.fuel(), time.Until(p.deadline), p.linear.limit), nil
			}
			script, _, err := openScript(t.Context(), t, s, settings)
			must(t, err)
			got, err := try(t.Context(), script, "A", payloadOf("", 200_000))
			want(t, "fuel, time and memory", []any{got, err}, []any{limits, nil})
		})
	}
}

func TestScriptReadsItsAccountAndHasEffectsIfItKeepsState(t *testing.T) {
	t.Parallel()
	d := loadScript(t, `{"grants": {"state": 1}}`).Transform.Describe()
	want(t, "description", []any{d.Reads, d.Effects}, []any{transform.Payload | transform.Account, true})
	declared := *transformManifest(0).Transform
	declared.Effects = true
	p, err := newPuppetInterpreter().Load(artefactWith(t, "{}"), declared, puppetScript{})
	want(t, "declared effects", []any{p.Transform.Describe().Effects, err}, "[true <nil>]")
}

func TestOutputsOfEarlierMessagesDoNotFailAScriptsMessage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		var calls int
		s.message = func(p puppet, payload string) (string, error) {
			if payload == "needs" && len(s.portions) == 1 && !p.grow(64<<20) {
				return "", errors.New("InternalError")
			}
			calls++
			return payload, nil
		}
		script, _, err := openScript(t.Context(), t, s, `{"limits": {"memory": "4MB"}}`)
		must(t, err)
		reasons, err := try(t.Context(), script, "A", "a needs b")
		want(t, "results", []any{reasons, err, s.portions, calls}, "[[a needs b] <nil> [3 1 1] 3]")
	})
}

func TestRefusalOfMemoryIsNotBlamedForALaterFailure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, payer := scriptStage(), newTenant(4<<20)
		usual := s.message
		s.message = func(p puppet, payload string) (string, error) {
			if payload == "tries" {
				return fmt.Sprint(p.grow(8 << 20)), nil
			}
			return usual(p, payload)
		}
		script, _, err := openScript(payer.context(t), t, s, "{}")
		must(t, err)
		for _, step := range [][2]string{
			{"tries", "false"}, {"throws", "script error at line 1"}, {"tries", "false"}, {"traps", "trap"},
		} {
			reasons, _ := try(t.Context(), script, "A", step[0])
			want(t, step[0], reasons, step[1:])
		}
	})
}

func TestTenantPaysForTheSourceOfAScriptButNotForOneThatFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a, payer := artefactWith(t, "{}"), newTenant(4<<20)
		s := newStage()
		open := func(size int) (transform.Transformer, error) {
			a.Content = strings.Repeat("x", size)
			p, err := newPuppetInterpreter().Load(a, *transformManifest(0).Transform, puppetScript{})
			must(t, err)
			return p.Transform.Open(payer.context(t), settingsOf(t, puppetOptions, "{}"), s)
		}
		script, err := open(1000)
		want(t, "charge for the source and the snapshot", []any{payer.used(), err}, []any{3000 + pageSize, nil})
		must(t, script.Close(t.Context()))
		for _, size := range []int{2 << 20, 1 << 20} { // too little is left for the source, and for an instance
			_, err = open(size)
			want(t, fmt.Sprint(err), []any{budget.IsRefusal(err), strings.Contains(err.Error(), "2 MiB"), payer.used()},
				"[true false 0]")
		}
		s.call = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("ReferenceError") }
		_, err = open(1000)
		want(t, "error and charge", []any{err, payer.used()}, "[(ReferenceError) 0]")
	})
}

func TestAuthenticatingScriptThatCannotStartIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		s.call = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("ReferenceError") }
		for text, interpreter := range map[string]*Interpreter{
			"(ReferenceError)": newPuppetInterpreter(), ErrGuest.Error(): NewInterpreter([]byte("junk")),
		} {
			p, err := interpreter.LoadAuth(artefactWith(t, "{}"), auth.Description{Name: "script"}, puppetScript{})
			must(t, err)
			_, err = p.Auth.Open(t.Context(), settingsOf(t, puppetOptions, "{}"), s)
			wantError(t, err, text)
			want(t, "state", p.Status().State, artefact.Idle)
		}
		withFiles := artefactWith(t, `{"grants": {"files": "."}}`)
		_, err := newPuppetInterpreter().LoadAuth(withFiles, auth.Description{}, nil)
		wantError(t, err, "cannot have the grant files")
	})
}

func TestLoginOfAScriptGetsTheNamesOfItsCertificateAndCleanMemory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const far = puppetVariable + 5*snapshotBlock // which the top level leaves empty
		s := newStage()
		s.SetNow(time.Unix(77, 0))
		s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
			if q.Call == frame.Authenticate {
				left, _ := p.memory.ReadByte(far)
				p.memory.WriteByte(far, 1)
				s.note("%d %d %t %t", q.Now.Unix(), left, q.Attempt.TLS == nil,
					strings.Contains(string(q.Attempt.Nonce), "ann.example"))
			}
			r.Verdict.Outcome = auth.NotMine
			return nil
		}
		a, _ := openLogin(t, s)
		certificates := []*x509.Certificate{{DNSNames: []string{"ann.example"}}}
		for _, state := range []*auth.TLSState{{PeerCertificates: certificates}, nil} {
			_, err := a.Authenticate(t.Context(), &auth.Attempt{TLS: state})
			must(t, err)
		}
		want(t, "logins", s.seen(), "[77 0 true true 77 0 true false]")
	})
}

// deafStage refuses announcements.
type deafStage struct {
	*stage
	err error
}

func (s deafStage) Announce(host.Change) error { return s.err }

func TestFailedAnnouncementIsLoggedUnlessTheServerIsClosing(t *testing.T) {
	t.Parallel()
	for failure, warnings := range map[error]int{host.ErrNotGranted: 1, host.ErrClosed: 0} {
		subtest(t, failure.Error(), func(t *testing.T) {
			s := loginStage()
			a, _ := openLogin(t, deafStage{s, failure})
			_, err := a.Authenticate(t.Context(), &auth.Attempt{User: "announces"})
			must(t, err)
			elapse(announceDelay)
			want(t, "warnings", s.logged("ctx.announce has failed"), warnings)
		})
	}
}

func TestQuestionsOfAScriptLeaveInstancesToLogins(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := loginStage()
		a, _ := openLogin(t, s)
		usual := s.call
		s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
			if q.Call == frame.Authorize {
				time.Sleep(time.Second)
			}
			return usual(p, q, r)
		}
		for range a.pool.limit / 2 {
			go func() { _, _ = a.Authorize(t.Context(), &auth.Request{}) }()
		}
		elapse(0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		_, err := a.Authorize(ctx, &auth.Request{})
		wantError(t, err, "deadline exceeded")
		_, err = a.Authenticate(ctx, &auth.Attempt{})
		must(t, err)
		elapse(time.Second)
	})
}

func TestStackOfAScriptIsReadAlthoughItsFuelAndMemoryAreUsedUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		s.message = func(p puppet, _ string) (string, error) {
			for p.grow(pageSize) {
			}
			p.spend(1 << 40)
			return "", nil
		}
		s.intercept = func(p puppet, export string, _ uint32) uint32 {
			if export == exportBacktrace && !p.grow(pageSize) {
				panic(errTrap)
			}
			return 0
		}
		script, _, err := openScript(t.Context(), t, s, `{"limits": {"memory": "2MB"}}`)
		must(t, err)
		_, err = try(t.Context(), script, "A", "a")
		want(t, "error", err, "ran out of fuel (stack)")
		s.intercept = func(_ puppet, export string, _ uint32) uint32 {
			if export == exportBacktrace {
				panic(errTrap)
			}
			return 0
		}
		_, err = try(t.Context(), script, "A", "a")
		want(t, "error without a stack", err, "ran out of fuel ()")
		script.ForgetAccount("A")
		want(t, "pools that are left", len(script.pools), 0)
	})
}

func TestEachLoginOfAScriptStartsWithTheBufferOfTheTopLevel(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
			r.Verdict.Outcome = auth.NotMine
			switch {
			case q.Call == frame.Open:
				s.note("%t", time.Until(p.deadline) > p.program.limits.timeout) // its source gives it more time
			case q.Attempt.User == "tries":
				p.grow(1 << 30)
			case q.Attempt.User == "traps":
				return errTrap
			}
			return nil
		}
		a, _ := openLogin(t, s)
		s.intercept = func(_ puppet, export string, _ uint32) uint32 {
			if export == exportBuffer {
				s.note("buffer")
			}
			return 0
		}
		var err error
		long := strings.Repeat("x", 1000)
		for _, user := range []string{"a", long, long, "tries", "traps"} {
			_, err = a.Authenticate(t.Context(), &auth.Attempt{User: user})
		}
		want(t, "events", s.seen(), "[true buffer buffer]")
		wantError(t, err, "trapped: unreachable") // and not the memory that an earlier login was refused
	})
}

func TestInterpreterIsCachedUnderItsDigestForTheRunningProgram(t *testing.T) {
	bubble(t, func(t *testing.T) {
		program, err := os.Executable()
		must(t, err)
		cache := t.TempDir()
		for _, dir := range []string{cache, "doc.go"} { // the second is unusable, and there is no log to say so
			a, interpreter := artefactWith(t, "{}"), newPuppetInterpreter()
			a.Cache = dir
			p, err := interpreter.Load(a, *transformManifest(0).Transform, puppetScript{})
			must(t, err)
			openModule(t.Context(), t, p, newStage())
			claim := fmt.Sprintf("%s/wasm/%s/%x/%s%x", cache, filesCache, sha256.Sum256(interpreter.module),
				claimPrefix, sha256.Sum256([]byte(program)))
			_, err = os.Stat(claim)
			want(t, "claimed", err == nil, dir == cache)
		}
	})
}
