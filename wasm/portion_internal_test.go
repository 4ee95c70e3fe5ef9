package wasm

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/proto/frame"
	"github.com/trellismq/trellis/sdk/transform"
)

// openTransform opens a stateless module with one instance. It rejects a message with the first word of its payload,
// unless that word names a failure.
func openTransform(t *testing.T, effects bool) (transform.Transformer, *stage, *artefact.Plugin) {
	t.Helper()
	s := newStage()
	s.message = func(_ puppet, payload string) (string, error) {
		word, _, _ := strings.Cut(payload, ".")
		switch word {
		case "fails":
			return "", errors.New("cannot log in with hunter2-secret")
		case "dawdles":
			time.Sleep(time.Minute)
			return "", errTrap
		case "traps":
			return "", errTrap
		}
		return word, nil
	}
	p, _, _ := loadPuppet(t, artefact.Manifest{Transform: &transform.Description{
		Name: "puppet", Hooks: transform.OnPublish, Reads: transform.Payload, Options: puppetOptions,
		State: transform.Stateless, Effects: effects,
	}}, `{"limits": {"instances": 1}}`)
	opened, err := p.Transform.Open(t.Context(), settingsOf(t, puppetOptions, withPassword), s)
	must(t, err)
	t.Cleanup(func() { must(t, opened.Close(context.Background())) })
	return opened, s, p
}

func TestMessagesShareACallUnlessTheyAreLargeHaveEffectsOrFail(t *testing.T) {
	t.Parallel()
	large := "a." + strings.Repeat("x", 100<<10) + " "
	for name, test := range map[string]struct {
		effects                bool
		payloads               string
		portions, reasons, err string
		restarts               int
	}{
		"small":                {false, "a b c", "[3]", "[a b c]", "", 0},
		"large":                {false, strings.Repeat(large, 5), "[2 2 1]", "[a a a a a]", "", 0},
		"effects":              {true, "a b c", "[1 1 1]", "[a b c]", "", 0},
		"trap":                 {false, "a traps b", "[3 1 1 1]", "[a trap b]", "trapped", 2},
		"trap with effects":    {true, "a traps b", "[1 1 1]", "[a trap b]", "trapped", 1},
		"failure":              {false, "fails a", "[2]", "[]", "cannot log in", 0},
		"failure with effects": {true, "a fails b", "[1 1 1]", "[a  b]", "cannot log in", 0},
		"failing for too long": {true, "dawdles dawdles a", "[1 1]", "[trap]", "keeps failing", 2},
	} {
		subtest(t, name, func(t *testing.T) {
			module, s, p := openTransform(t, test.effects)
			reasons, err := try(t.Context(), module, "A", test.payloads)
			wantError(t, err, test.err)
			want(t, "the error has the password", err != nil && strings.Contains(err.Error(), "hunter2"), false)
			want(t, "portions", s.portions, test.portions)
			want(t, "reasons", reasons, test.reasons)
			want(t, "restarts", p.Status().Restarts, test.restarts)
			reasons, err = try(t.Context(), module, "A", "next")
			want(t, "next batch", []any{reasons, err, p.Status().State}, []any{"[next]", nil, artefact.Running})
		})
	}
}

func TestTransformIsUnavailableOnlyWhileNoInstanceStarts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		module, s, _ := openTransform(t, false)
		s.call = func(puppet, *frame.Question, *frame.Reply) error { return errors.New("no licence") }
		for _, payloads := range []string{"traps a", "a"} {
			_, err := try(t.Context(), module, "A", payloads)
			wantError(t, err, "no licence")
			want(t, "unavailable", errors.Is(err, transform.ErrUnavailable), true)
		}
		s.call = nil
		reasons, err := try(t.Context(), module, "A", "a")
		want(t, "result", []any{reasons, err}, "[[a] <nil>]")
	})
}

func TestModuleWithTheGrantStateSeesNoMessageTwice(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newStage()
		var seen []string
		s.message = func(_ puppet, payload string) (string, error) {
			seen = append(seen, payload)
			if payload == "traps" {
				return "", errTrap
			}
			return payload, nil
		}
		p, _, _ := loadPuppet(t, transformManifest(transform.Stateless), `{"grants": {"state": 1000}}`)
		reasons, _ := try(t.Context(), openModule(t.Context(), t, p, s), "A", "a b traps c")
		want(t, "seen and answered", []any{seen, reasons}, "[[a b traps c] [a b trap c]]")
		want(t, "effects", p.Transform.Describe().Effects, true)
	})
}

func TestResultsOfAModuleWithTheGrantStateAreNotCachedBySubject(t *testing.T) {
	t.Parallel()
	m := transformManifest(transform.Stateless)
	m.Transform.Reads = transform.Subject
	m.Transform.Dependence = transform.OnSubject
	p, _, _ := loadPuppet(t, m, `{"grants": {"state": 1000}}`)
	d := p.Transform.Describe()
	want(t, "dependence", []any{d.Dependence, d.Validate()}, []any{transform.OnMessage, nil})
}

func TestCallsWithALargeBudgetGetNoMoreMessagesThanFitATimeSlice(t *testing.T) {
	t.Parallel()
	spendAsNamed := func(p puppet, payload string) (string, error) {
		p.spend(map[string]int64{"cheap": 1000, "fair": portionFuel / 4, "slow": 5 * portionFuel}[payload])
		return payload, nil
	}
	for name, open := range map[string]func(*testing.T) (transform.Transformer, *stage){
		"script": func(t *testing.T) (transform.Transformer, *stage) {
			s := newStage()
			s.message = spendAsNamed
			script, _, err := openScript(t.Context(), t, s, "{}")
			must(t, err)
			return script, s
		},
		"module": func(t *testing.T) (transform.Transformer, *stage) {
			return playModule(t, `{"limits": {"fuel": 1000000000}}`, spendAsNamed)
		},
	} {
		subtest(t, name, func(t *testing.T) {
			guest, s := open(t)
			for _, step := range []struct {
				payload  string
				messages int
				portions string
			}{
				{"cheap", 4, "[4]"},
				{"cheap", 200, "[1 199]"},
				{"slow", 9, "[1 1 1 1 1 1 1 1 1]"}, // although the earlier messages were cheap
				{"cheap", 200, "[1 199]"},
				{"fair", 9, "[1 3 3 2]"},
			} {
				s.portions = nil
				_, err := try(t.Context(), guest, "A", strings.Repeat(step.payload+" ", step.messages))
				must(t, err)
				want(t, "portions of "+step.payload+" messages", s.portions, step.portions)
			}
		})
	}
}
