package transforms

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// A stricter mask that gets crafted messages fails like a broken version. A trial tells them apart with messages that
// no publisher has chosen since the deployment: those in the previous version's history, and neutral probes.

// finding is the result of a trial.
type finding int

const (
	inconclusive   finding = iota
	handlesEarlier         // it handles a message from before its deployment
	broken                 // on real traffic
	alwaysFails
)

// trial calls a copy of the fresh version that has no effects.
type trial struct {
	ctx        context.Context
	generation *generation
	plan       *Plan
	earlier    []probationSample
}

// try runs a trial of the fresh version. Without failures, it finds only handlesEarlier.
func (p *probation) try(ctx context.Context, t *Transforms, plan *Plan, failures []probationSample) (finding, error) {
	g, err := t.openGeneration(ctx, p.fresh.planned, true)
	if err != nil {
		return inconclusive, fmt.Errorf("opening a copy of the new version: %w", err)
	}
	defer g.Release()
	run := trial{ctx, g, plan, p.earlier}
	switch {
	case len(failures) > 0:
		return run.explain(failures[0]), nil
	case run.replayEarlier() == handlesEarlier:
		return handlesEarlier, nil
	}
	return inconclusive, nil
}

// usableHistory returns the previous version's samples on the subjects of the fresh one, unless a trial would fail on
// them for lack of a part or of a service.
func usableHistory(previous, fresh *generation) []probationSample {
	if fresh.description.Reads&^previous.description.Reads != 0 || fresh.asks() {
		return nil
	}
	return slices.DeleteFunc(previous.history.samples(), func(s probationSample) bool {
		name := s.batch.Messages[0].Subject
		return name != nil && (!matchesAny(fresh.Subjects, name) || matchesAny(fresh.Except, name))
	})
}

// asks reports whether the transform may send requests, which fail in a trial.
func (p *planned) asks() bool { return p.Grants != nil && len(p.Grants.Ask) > 0 }

// explain finds out why the version has failed on a sample. The probes take their context from that.
func (t *trial) explain(failure probationSample) finding {
	if t.generation.isScript() && t.failsBeforeReading(failure) {
		return alwaysFails
	}
	earlier := t.replayEarlier()
	if earlier == handlesEarlier {
		return handlesEarlier
	}
	failed, kept := 0, 0
	var fuel []int64
	probes := neutralProbes()
	for _, m := range probes {
		verdict, err := t.call(failure, m)
		if verdict == transform.Unchanged {
			kept++
		}
		if isFailure(verdict, err) {
			failed++
		}
		if metered, ok := errors.AsType[meteredError](err); ok && t.probesAllInputs() {
			fuel = append(fuel, metered.FuelUsed())
		}
	}
	switch all := len(probes); {
	case len(fuel) == all && slices.Min(fuel) == slices.Max(fuel):
		return alwaysFails
	case failed == all && earlier == broken:
		return broken
	case kept == all && t.generation.description.Writes == 0: // it neither masks nor validates
		return broken
	}
	return inconclusive
}

// probesAllInputs reports whether the same fuel on all neutral probes shows that a failure depends on nothing.
func (t *trial) probesAllInputs() bool {
	return t.generation.description.Reads&(transform.Publisher|transform.Subscriber) == 0 && !t.generation.asks()
}

// meteredError is the error of a WASM module.
type meteredError interface {
	error
	FuelUsed() int64
}

// neutralProbes returns messages that differ in the size and the form of every part.
func neutralProbes() []transform.Message {
	object := `{"probe":"` + strings.Repeat("a", 256) + `"}`
	return []transform.Message{
		{Subject: []byte("probe"), Payload: []byte("{}")},
		{Subject: []byte("a.b.c.d"), Header: []byte(header.Version + "\r\nProbe: 1\r\n\r\n"), Payload: []byte(object)},
		{Subject: []byte("a.b"), Reply: []byte("probe")},
	}
}

// failsBeforeReading reports whether a script fails without having looked at a message. It tries an object and an
// array, because the engine does not notice a test for the type.
func (t *trial) failsBeforeReading(like probationSample) bool {
	for _, payload := range []string{"{}", "[]"} {
		verdict, err := t.call(like, transform.Message{Reply: []byte(marker.Reply), Payload: []byte(payload)})
		if !isFailure(verdict, err) {
			return false
		}
	}
	return true
}

// replayEarlier returns broken if the version fails on all earlier messages, as far as replayTime allows to try them.
func (t *trial) replayEarlier() finding {
	found, deadline := inconclusive, time.Now().Add(replayTime)
	for i, s := range t.earlier {
		if i >= historySamples/4 && time.Now().After(deadline) {
			break
		}
		s.consumer = !slices.Contains(t.generation.On, s.batch.Hook.String())
		verdict, err := t.call(s, s.batch.Messages[0])
		if verdict != transform.Unanswered {
			return handlesEarlier
		}
		if isFailure(verdict, err) {
			found = broken
		}
	}
	return found
}

func isFailure(verdict transform.Verdict, err error) bool {
	return verdict == transform.Unanswered && !errors.Is(err, transform.ErrUnavailable) &&
		!errors.Is(err, context.Canceled)
}

// call returns the verdict for m in the context of a sample, and the driver's own error.
func (t *trial) call(like probationSample, m transform.Message) (transform.Verdict, error) {
	s := like.stageIn(t.generation, t.plan)
	if s == nil {
		return transform.Unanswered, transform.ErrUnavailable
	}
	ctx := t.ctx
	if s.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Timeout)
		defer cancel()
	}
	like.batch.Messages = []transform.Message{m}
	var batch transform.Batch
	narrow(&batch, &like.batch, s.Reads)
	var answer transform.Answer
	err := stageOf(s).callAndCheck(ctx, &batch, &answer)
	failOversized(&like.batch, &answer, t.generation.host.owner.broker().MaxPayload())
	return answer.Result(0, 0).Verdict, err
}
