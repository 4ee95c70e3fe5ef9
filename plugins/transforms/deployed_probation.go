package transforms

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// Limits on each list of samples. The latest sample may exceed them, if its pool has room.
	probationSamples, probationBytes = 64, 16 << 20
	// replayTime bounds the replay of the failures in one comparison.
	replayTime = time.Second
)

var errNoPrevious = errors.New("this server has not run the previous version since its start")

// probation samples the messages of a fresh version, to find out whether the previous one would do better. That is
// opened only for a comparison, and without effects, like the candidate of a shadow run.
type probation struct {
	fresh        *generation
	previous     planned
	earlier      []probationSample // from the history of the previous version
	earlierShare budget.Share      // pays for them, because they outlive that version

	mu                  sync.Mutex // guards this group
	failures, successes sampleList
	// incomplete is set once a success may have gone unsampled. Publishers must not choose which ones are compared.
	incomplete bool

	comparing sync.Mutex // held during a comparison; guards this group
	tried     bool       // a trial has had a failure to explain
	finding   finding
	result    observe.Comparison
}

// BeginProbation samples the version's messages for Compare, until EndProbation or Close. Call it before Install.
// Internal use: only the server needs it.
func (d *Deployed) BeginProbation(previous *Deployed) {
	p := &probation{fresh: d.generation, previous: previous.generation.planned}
	p.earlier = usableHistory(previous.generation, d.generation)
	p.chargeTo(d.owner.samplePools())
	p.result.Gap = coverageGap(&p.previous, &p.fresh.planned)
	d.EndProbation()
	d.probation.Store(p)
	if p.result.Gap == "" {
		_ = d.owner.attach(p) // fails only if there is no pipeline any more
	}
}

// EndProbation stops the sampling, if it has begun. Internal use: only the server needs it.
func (d *Deployed) EndProbation() {
	p := d.probation.Swap(nil)
	if p != nil {
		d.owner.detach(p)
		p.release()
	}
}

func (p *probation) chargeTo(forHistory, forProbation *budget.Pool) {
	p.failures.share = &budget.Share{Pool: forProbation}
	p.successes.share = &budget.Share{Pool: forProbation}
	p.earlierShare.Pool = forHistory
	for _, s := range p.earlier {
		p.earlierShare.Add(int64(s.size))
	}
}

// release returns the memory of all samples.
func (p *probation) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stopSamplingLocked()
	p.earlierShare.Set(0)
}

func (p *probation) stopSamplingLocked() {
	p.incomplete = true
	p.failures.release()
	p.successes.release()
}

// Compare runs the previous version on the new samples, and returns the findings since BeginProbation. Internal use:
// only the server needs it.
func (d *Deployed) Compare(ctx context.Context) (observe.Comparison, error) {
	p := d.probation.Load()
	if p == nil {
		return observe.Comparison{}, errNoPrevious
	}
	p.comparing.Lock()
	defer p.comparing.Unlock()
	err := p.compare(ctx, d.owner)
	return p.result, err
}

func (p *probation) instrument(stages []passage.Stage) []passage.Stage {
	for i, s := range stages {
		if p.watches(&s) {
			stages[i] = recorded(s, p.previous.description.Reads, p.see)
		}
	}
	return stages
}

func (p *probation) instrumentConsumer(s passage.Stage) passage.Stage {
	if !p.watches(&s) {
		return s
	}
	return recordedForConsumer(s, p.previous.description.Reads, p.see)
}

func (p *probation) watches(s *passage.Stage) bool {
	return s.Name == p.fresh.Name && stageOf(s).generation == p.fresh
}

// see runs on the path of real messages.
func (p *probation) see(seen sighting) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.incomplete {
		return
	}
	var r transform.Result
	for i := range seen.batch.Messages {
		seen.answer.Read(i, 0, &r)
		complete := p.sampleLocked(seen, i, r)
		if !complete {
			p.stopSamplingLocked()
			go p.fresh.host.owner.detach(p)
			return
		}
	}
}

// sampleLocked samples message i of a batch. It returns false for a success that it cannot keep.
func (p *probation) sampleLocked(seen sighting, i int, r transform.Result) bool {
	switch {
	case r.Verdict == transform.Unanswered:
		p.failures.add(seen, i, nil)
		return true
	case r.Verdict == transform.Unchanged:
		return true
	case p.successes.full():
		return false
	}
	return p.successes.add(seen, i, resultMessages(r, seen.batch.Messages[i]))
}

// checkComplete rules out a rollback if samples are missing. The caller holds p.comparing.
func (p *probation) checkComplete() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.incomplete {
		p.result.Gap = "the new one has handled more messages than can be compared"
	}
}

// take moves the samples to a new list, which the caller must release.
func (p *probation) take(l *sampleList) sampleList {
	p.mu.Lock()
	defer p.mu.Unlock()
	taken := *l
	*l = sampleList{share: l.share}
	return taken
}

func (p *probation) hasSamples() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.failures.samples)+len(p.successes.samples) > 0
}

func (p *probation) compare(ctx context.Context, t *Transforms) error {
	p.checkComplete()
	defer p.checkComplete() // the samples may be released meanwhile
	if p.result.Gap != "" || !p.hasSamples() && (p.tried || len(p.earlier) == 0) {
		return nil
	}
	current := t.holdCurrent()
	if current == nil {
		return transform.ErrUnavailable
	}
	defer current.release()
	previous, err := t.openGeneration(ctx, p.previous, true)
	if err != nil {
		return fmt.Errorf("opening the previous version: %w", err)
	}
	defer previous.Release()
	successes := p.take(&p.successes)
	defer successes.release()
	for _, s := range successes.samples {
		outputs, answered := s.replay(ctx, previous, current.plan)
		if !answered || revealsMore(s.batch.Messages[0], outputs, s.outputs) {
			p.result.Gap = "it fails on a message that the new one handles, or passes data that the new one withholds"
			return nil
		}
	}
	failures := p.take(&p.failures)
	defer failures.release()
	if !p.tried {
		p.finding, err = p.try(ctx, t, current.plan, failures.samples)
		if err != nil {
			return err
		}
		p.tried = len(failures.samples) > 0
		p.result.Broken = p.finding == broken || p.finding == alwaysFails
	}
	if p.finding == handlesEarlier {
		p.result.Gap = "the new one handles messages from before its deployment"
		return nil
	}
	deadline := time.Now().Add(replayTime)
	for i, s := range failures.samples {
		if i >= probationSamples/4 && time.Now().After(deadline) {
			break
		}
		outputs, _ := s.replay(ctx, previous, current.plan)
		p.result.Replayed++
		changed := func(m transform.Message) bool { return !sameMessage(m, s.batch.Messages[0]) }
		if slices.ContainsFunc(outputs, changed) || p.finding == alwaysFails && len(outputs) > 0 {
			p.result.Regressions++
		}
	}
	return nil
}

// stageIn returns the stage of a generation for the sample's hook, or nil.
func (s *probationSample) stageIn(g *generation, plan *Plan) *passage.Stage {
	stages := g.stages(&g.planned, plan)
	if s.consumer {
		stages = []passage.Stage{g.consumerStage(g.planned, plan)}
	}
	at := indexOfStage(stages, s.batch.Hook, g.Name)
	if at < 0 {
		return nil
	}
	return &stages[at]
}

// replay returns what a generation makes of the sample.
func (s *probationSample) replay(ctx context.Context, g *generation, plan *Plan) (_ []transform.Message, ok bool) {
	target := s.stageIn(g, plan)
	if target == nil {
		return nil, false
	}
	var answer transform.Answer
	_ = callAside(ctx, target, &s.batch, &answer) // the answer shows a failure
	failOversized(&s.batch, &answer, g.host.owner.broker().MaxPayload())
	r := answer.Result(0, 0)
	return resultMessages(r, s.batch.Messages[0]), r.Verdict != transform.Unanswered
}

// resultMessages returns the messages that a result passes on.
func resultMessages(r transform.Result, input transform.Message) (outputs []transform.Message) {
	if r.Verdict == transform.Unchanged {
		return []transform.Message{input}
	}
	for n := range r.Messages {
		outputs = append(outputs, r.Message(n, input))
	}
	return outputs
}
