package wasm

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	authoutage "github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

func openModule(ctx context.Context, t *testing.T, p *artefact.Plugin, h host.Host) transform.Transformer {
	t.Helper()
	opened, err := p.Transform.Open(ctx, settingsOf(t, puppetOptions, withPassword), h)
	must(t, err)
	t.Cleanup(func() { must(t, opened.Close(context.Background())) })
	return opened
}

// playModule opens a stateless puppet that rejects each message with the result of a function.
func playModule(
	t *testing.T, settings string, message func(puppet, string) (string, error),
) (transform.Transformer, *stage) {
	t.Helper()
	s := newStage()
	s.message = message
	p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), settings)
	return openModule(t.Context(), t, p, s), s
}

// payloadOf returns a word for which try makes a message of exactly that size in a frame.
func payloadOf(start string, size int) string {
	return start + strings.Repeat(".", size-len(start)-frame.MessageSize(&transform.Message{Payload: []byte("<<>>")}))
}

func fuelUsed(err error) int64 {
	metered, _ := errors.AsType[meteredError](err)
	return metered.FuelUsed()
}

func TestFuelOfACallDependsOnItsMessages(t *testing.T) {
	t.Parallel()
	const set = `{"limits": {"fuel": 4000000}}`
	large := payloadOf("", 1_200_000)
	for name, test := range map[string]struct{ settings, payloads, thousands string }{
		"default":           {"{}", "a", "[1000000]"},
		"default, together": {"{}", "a b", "[1000000 1000000]"},
		"default, large":    {"{}", large, "[1200000]"},
		"set":               {set, "a", "[4000]"},
		"set, two":          {set, "a b", "[8000 8000]"},
		"set, three":        {set, "a b c", "[10000 10000 10000]"},
		"set, large":        {set, large, "[4000]"},
	} {
		subtest(t, name, func(t *testing.T) {
			module, s := playModule(t, test.settings, func(p puppet, _ string) (string, error) {
				return fmt.Sprint(p.fuel()), nil
			})
			s.intercept = allocate
			budgets, err := try(t.Context(), module, "A", test.payloads)
			want(t, "budgets", []any{budgets, err}, []any{test.thousands, nil})
		})
	}
}

func TestPortionsFollowTheFuelAndTheOutputOfRecentMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var cost int64
		module, s := playModule(t, `{"limits": {"fuel": 10000000}}`, func(p puppet, _ string) (string, error) {
			p.spend(cost)
			return "", nil
		})
		portions := func(messages int) []int {
			s.portions = nil
			_, err := try(t.Context(), module, "A", strings.Repeat("a ", messages))
			must(t, err)
			return s.portions
		}
		for _, step := range []struct {
			cost     int64
			messages int
			portions string
		}{
			{1_200_000, 1, "[1]"},
			{1_200_000, 6, "[4 2]"}, // half of the budget is planned
			{4_000_000, 1, "[1]"},   // a single message does not count any more
			{400_000, 10, "[4 4 2]"},
			{2_000_000, 8, "[4 2 2]"},
			{100_000, 10, "[2 8]"},
		} {
			cost = step.cost
			want(t, fmt.Sprint("portions at a cost of ", cost), portions(step.messages), step.portions)
		}

		cost = 0
		var output int
		s.replaceAllWith(&output)
		output = 600 << 10
		want(t, "portions of the first large output", portions(1), "[1]")
		output = 200 << 10
		want(t, "portions after a large output", portions(7), "[3 3 1]")
		output = 10
		want(t, "portions after a small output", portions(9), "[3 6]")
	})
}

// replaceAllWith makes the guest replace each payload with one of a size, and note the size of each portion.
func (s *stage) replaceAllWith(output *int) {
	s.intercept = func(p puppet, export string, size uint32) uint32 {
		if export != exportTransform {
			return 0
		}
		n := strings.Count(string(p.memoryAt(puppetRequest, uint64(size))), "<<")
		s.portions = append(s.portions, n)
		var answer transform.Answer
		for range n {
			answer.Replace(transform.Change{}.WithPayload(make([]byte, *output)))
		}
		return p.respond(frame.AppendAnswer(nil, &answer, nil))
	}
}

func TestLargeOutputsShareACallOnlyWhileTheBudgetHasRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, payer := newStage(), newTenant(1<<30)
		p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), "{}")
		module := openModule(payer.context(t), t, p, s)
		var output int
		s.replaceAllWith(&output)
		portions := func(messages int) []int {
			s.portions = nil
			_, err := try(t.Context(), module, "A", strings.Repeat("a ", messages))
			must(t, err)
			return s.portions
		}
		output = 500 << 10
		portions(1)
		want(t, "portions with room", portions(4), "[4]")
		payer.limit(payer.used() + 6<<20)
		want(t, "portions near the limit", portions(3), "[1 1 1]")
		output = 10
		portions(1)
		want(t, "portions of small outputs near the limit", portions(9), "[1 8]")
	})
}

// respond puts a response into new memory, and returns its address.
func (p puppet) respond(response []byte) uint32 {
	at := allocate(p, exportBuffer, uint32(len(response)))
	p.memory.Write(at, response)
	return at
}

func TestMessagesShareACallAgainLongAfterATrap(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s, _ := openTransform(t, false)
		_, err := try(t.Context(), module, "A", "traps")
		wantError(t, err, "trapped")
		s.portions = nil
		_, err = try(t.Context(), module, "A", strings.Repeat("a ", singleCallsAfterFailure+5))
		want(t, "calls", []any{len(s.portions), s.portions[len(s.portions)-1], err},
			[]any{singleCallsAfterFailure + 2, 4, nil}) // the first call of a batch measures one message
		s.portions = nil
		half := payloadOf("a", callBytes/2) + " "
		s.intercept = allocate
		_, err = try(t.Context(), module, "A", "a "+half+half+"a "+payloadOf("a", callBytes+1)+" a a")
		want(t, "portions by size", []any{s.portions, err}, "[[2 2 1 2] <nil>]")
	})
}

func TestPublisherLearnsWhyAnInstanceHasEnded(t *testing.T) {
	t.Parallel()
	type intercept = func(puppet, string, uint32) uint32
	at := func(wanted string, result func(puppet) uint32) intercept {
		return func(p puppet, export string, _ uint32) uint32 {
			if export != wanted {
				return 0
			}
			return result(p)
		}
	}
	withHeader := func(offset int, value uint32) intercept {
		return at(exportTransform, func(p puppet) uint32 {
			response := frame.AppendAnswer(nil, new(transform.Answer), nil)
			binary.LittleEndian.PutUint32(response[offset:], value)
			return p.respond(response)
		})
	}
	outside := func(puppet) uint32 { return 1 << 30 }
	for name, test := range map[string]struct {
		intercept   intercept
		size        int
		reason, err string
		thousands   int64 // of fuel
	}{
		"trap": {at(exportTransform, func(p puppet) uint32 {
			p.spend(30_000)
			panic(errTrap)
		}), 100, "trap false", "trapped", 30},
		"fuel": {at(exportTransform, func(p puppet) uint32 {
			p.spend(1_000_000)
			return 0
		}), 100, "out of fuel false", "out of fuel", 100},
		"timeout": {at(exportTransform, func(p puppet) uint32 {
			time.Sleep(time.Minute + 1)
			hosted(func(*instance, []uint64) {})(p.ctx, nil, nil)
			return 0
		}), 100, "timeout true", "took too long", 100},
		"large message":   {nil, 2<<20 + 1, "out of memory false", "exceed the module's memory limit", 0},
		"buffer outside":  {at(exportBuffer, outside), 10_000, "invalid result false", "its buffer of", 0},
		"buffer traps":    {at(exportBuffer, func(puppet) uint32 { panic(errTrap) }), 10_000, "trap false", "trap", 0},
		"result outside":  {at(exportTransform, outside), 100, "invalid result false", "its result at", 0},
		"result too long": {withHeader(0, 1<<30), 100, "invalid result false", "its result of", 0},
		"bad header":      {withHeader(12, 1), 100, "invalid result false", "the last four bytes", 0},
		"too many items":  {withHeader(8, manyItems+1), 100, "invalid result false", "16385 items for 1 messages", 0},
		"missing items":   {withHeader(8, manyItems), 100, "invalid result false", "frame", 0},
		"no result":       {withHeader(8, 0), 100, "invalid result false", "0 results for 1 messages", 0},
	} {
		subtest(t, name, func(t *testing.T) {
			module, s := playModule(t, `{"limits": {"fuel": 100000, "memory": 2097152, "timeout": "1m"}}`, nil)
			s.intercept = test.intercept
			batch := &transform.Batch{Hook: transform.OnPublish}
			batch.Messages = []transform.Message{{Payload: make([]byte, test.size)}}
			var answer transform.Answer
			err := module.Transform(t.Context(), batch, &answer)
			wantError(t, err, test.err)
			result := answer.Result(0, 0)
			want(t, "reason", fmt.Sprint(string(result.Reason()), " ", result.Temporary()), test.reason)
			want(t, "fuel", fuelUsed(err)/1000, test.thousands)
		})
	}
}

func TestEachCallHasTheWholeTimeout(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s := playModule(t, `{"limits": {"timeout": "1m"}}`, func(p puppet, _ string) (string, error) {
			return p.callHost(frame.Appeal{Call: frame.Ask}).Failure.Error(), nil
		})
		s.AnswerWith(func(ctx context.Context, _ host.Server, _ host.Request) ([]byte, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
		for _, patience := range []time.Duration{time.Hour, time.Hour, time.Second} {
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			began := time.Now()
			_, err := try(ctx, module, "A", "asks")
			cancel()
			want(t, "wait of a request", []any{time.Since(began), err}, []any{min(patience, time.Minute), nil})
		}
	})
}

func TestRequestBufferGrowsRarelyAndStaysWithinAQuarterOfTheMemory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s := playModule(t, `{"limits": {"memory": 1310720}}`, func(puppet, string) (string, error) {
			return "", nil
		})
		s.intercept = func(_ puppet, export string, size uint32) uint32 {
			if export == exportBuffer {
				s.note("%d", size)
			}
			return 0
		}
		head := frame.BatchSize(new(transform.Batch))
		for _, size := range []int{1000, 2000, 2001, 200_000, 400_000} {
			_, err := try(t.Context(), module, "A", payloadOf("", size-head))
			must(t, err)
		}
		want(t, "buffers", s.seen(), "[2000 4002 327680 400000]")
	})
}

// stageWithEffects grants a service that must not be called twice for a message.
type stageWithEffects struct {
	*stage
	granted bool
}

func (s stageWithEffects) GrantsEffects() bool { return s.granted }

func (stageWithEffects) FailureBudget() time.Duration { return 0 }

func TestGrantedEffectsGiveEachMessageItsOwnCall(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"module", "script"} {
		for granted, portions := range map[bool]string{true: "[1 1]", false: "[2]"} {
			subtest(t, fmt.Sprint(kind, " ", granted), func(t *testing.T) {
				s := scriptStage()
				p := loadScript(t, "{}")
				if kind == "module" {
					p, _, _ = loadPuppet(t, transformManifest(transform.Stateless), "{}")
				}
				opened := openModule(t.Context(), t, p, stageWithEffects{s, granted})
				_, err := try(t.Context(), opened, "A", "a b")
				want(t, "portions", []any{s.portions, err}, []any{portions, nil})
				reasons, _ := try(t.Context(), opened, "A", "dawdles dawdles dawdles")
				want(t, "results without a failure budget", reasons, "[trap trap trap]")

				batch := &transform.Batch{Hook: transform.OnPublish}
				for range 3 {
					batch.Messages = append(batch.Messages, transform.Message{Payload: []byte("<<a>>")})
				}
				var answer transform.Answer
				answer.SetLimit(1, time.Time{})
				must(t, opened.Transform(t.Context(), batch, &answer))
				want(t, "results up to the limit of the answer", answer.Answered(), 1)
			})
		}
	}
}

func TestGuestSeesTheAccountOnlyIfItsManifestSaysSo(t *testing.T) {
	t.Parallel()
	for name, reads := range map[string]transform.Parts{"reads": transform.Account, "does not": 0} {
		subtest(t, name, func(t *testing.T) {
			m, s := transformManifest(transform.Stateful), newStage()
			m.Transform.Reads |= reads
			batch := &transform.Batch{
				Hook: transform.OnPublish, Account: "SHOP", Publisher: &transform.Identity{User: "ann"},
			}
			batch.Messages = []transform.Message{{Payload: []byte("<<a>>")}}
			s.message = func(p puppet, _ string) (string, error) {
				request := string(p.memoryAt(puppetRequest, uint64(p.room)))
				return fmt.Sprint(strings.Contains(request, "SHOP"), strings.Contains(request, "ann")), nil
			}
			p, _, _ := loadPuppet(t, m, "{}")
			opened := openModule(t.Context(), t, p, s)
			want(t, "instances before the first message", p.Status().Instances, 0)
			var answer transform.Answer
			must(t, opened.Transform(t.Context(), batch, &answer))
			want(t, "account and publisher", string(answer.Result(0, 0).Reason()), fmt.Sprint(reads != 0, true))
			want(t, "the broker passes the account", p.Manifest.Transform.Reads&transform.Account != 0, true)
		})
	}
}

func TestModuleWithoutImportsGetsSlicedCodeOnlyForLargeMessages(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		settings  string
		size      int
		fuel      int64
		instances int // after a harmless message of that size between two small ones
	}{
		"small":        {"{}", 10_000, 10_000_000, 1},
		"large":        {"{}", 10_001, 10_001_000, 2},
		"with a limit": {`{"limits": {"fuel": 5000}}`, 10_001, 5000, 1},
	} {
		subtest(t, name, func(t *testing.T) {
			a, payer := artefactWith(t, test.settings), newTenant(64<<20)
			a.Location = "testdata/hostile.wasm"
			p, err := Runtime{}.Load(t.Context(), a)
			must(t, err)
			opened, err := p.Transform.Open(payer.context(t), settingsOf(t, nil, "{}"), newStage())
			must(t, err)
			run := func(first byte) error {
				payload := make([]byte, test.size-frame.MessageSize(new(transform.Message)))
				payload[0] = first
				batch := &transform.Batch{Messages: []transform.Message{{}, {Payload: payload}, {}}}
				return opened.Transform(t.Context(), batch, new(transform.Answer))
			}
			must(t, run('g'))
			want(t, "instances", p.Status().Instances, test.instances)
			want(t, "fuel of an endless loop", fuelUsed(run('l')), test.fuel)
			must(t, opened.Close(t.Context()))
			elapse(unloadDelay)
			want(t, "charge after Close", payer.used(), 0)
		})
	}
}

func TestStatusOfAnAuthenticatorShowsItsFirstFailureUntilItAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		p, _, _ := loadPuppet(t, authManifest(auth.Authorizes), `{"limits": {"instances": 1}}`)
		a := openAuth(t, p, s)
		s.SetNow(time.Unix(77, 0))
		s.intercept = func(p puppet, export string, _ uint32) uint32 {
			if export == exportCall && len(s.seen()) > 0 {
				return p.respond(frame.AppendAnswer(nil, new(transform.Answer), nil))
			}
			return 0
		}
		s.call = func(p puppet, q *frame.Question, r *frame.Reply) error {
			if q.Account == "traps" {
				return errTrap
			}
			s.SetNow(time.Unix(78, 0))
			r.Verdict = auth.Verdict{Outcome: auth.Reject}
			r.Verdict.Detail = fmt.Sprint(q.Now.Unix(), p.now().Unix(), " Connection refused")
			return nil
		}
		verdict, err := a.Authenticate(t.Context(), &auth.Attempt{Password: "secret"})
		must(t, err)
		want(t, verdict.Detail, strings.HasPrefix(verdict.Detail, "77 77 Connection refused (a module has no"), true)
		want(t, "the instance keeps the attempt", a.pool.idle[0].question.Attempt != nil, false)
		s.note("garbage")
		_, err = a.Authorize(t.Context(), &auth.Request{})
		want(t, "an invalid decision", authoutage.IsInvalidVerdict(err), true)
		elapse(time.Minute)
		_, err = a.Resolve(t.Context(), "traps")
		wantError(t, err, "trapped")
		status := p.Status()
		want(t, "status", []any{status.State, time.Since(status.Since), status.Restarts, status.Instances},
			[]any{artefact.Failing, "1m0s", 2, 0})
		wantError(t, status.Reason, ErrAnswer.Error())
		must(t, a.Tick(t.Context()))
		want(t, "state after an answer", p.Status().State, artefact.Running)
		_, _ = a.Resolve(t.Context(), "traps")
		s.call = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("no licence") }
		wantError(t, a.Tick(t.Context()), "no licence")
		must(t, a.Close(t.Context()))
		_, err = p.Auth.Open(t.Context(), settingsOf(t, puppetOptions, "{}"), s)
		want(t, "error and state", []any{err, p.Status().State}, []any{"no licence", artefact.Idle})
	})
}

func TestAuthenticatorWithTicksHasOneInstance(t *testing.T) {
	bubble(t, func(t *testing.T) {
		m, s := authManifest(0), newStage()
		m.Auth.Tick = time.Minute
		p, _, _ := loadPuppet(t, m, `{"limits": {"instances": 4}}`)
		a := openAuth(t, p, s)
		defer a.Close(t.Context())
		s.call = func(puppet, *frame.Question, *frame.Reply) error {
			time.Sleep(time.Millisecond)
			return nil
		}
		for range 3 {
			go func() { _ = a.Tick(t.Context()) }()
		}
		elapse(time.Second)
		want(t, "instances", p.Status().Instances, 1)
	})
}

func TestConfiguredFuelAlsoLimitsTheAllocationOfABuffer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s := playModule(t, `{"limits": {"fuel": 5000}}`, func(puppet, string) (string, error) {
			return "", nil
		})
		s.intercept = func(p puppet, export string, _ uint32) uint32 {
			s.note("%s %d", export, p.fuel())
			return 0
		}
		_, err := try(t.Context(), module, "A", payloadOf("", 10_000))
		want(t, "budgets", []any{s.seen(), err}, "[[trellis_buffer 5 trellis_transform 5] <nil>]")
	})
}

func TestResultBeforeAReportedFailureIsDiscardedIfThereAreEffects(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s, _ := openTransform(t, true)
		s.intercept = func(p puppet, export string, _ uint32) uint32 {
			if export != exportTransform || !strings.Contains(string(p.memoryAt(puppetRequest, 100)), "<<half") {
				return 0
			}
			p.spend(30_000)
			var answer transform.Answer
			answer.Reject("half done")
			return p.respond(frame.AppendAnswer(nil, &answer, errors.New("dial: Connection refused")))
		}
		reasons, err := try(t.Context(), module, "A", "half b")
		wantError(t, err, "a module has no network")
		want(t, "reasons and fuel", []any{reasons, fuelUsed(err) / 1000}, "[[ b] 30]")
	})
}
