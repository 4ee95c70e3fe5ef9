package transforms

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// Replay runs one transform on stored messages, without a broker. Its results are checked as in a server.
type Replay struct {
	generation *generation
	stage      passage.Stage
	account    string
	cost       observe.Cost
	whole      bool // see KeepWholeOutputs
}

// OpenReplay opens a transform for the messages of an account. It runs at the first of its hooks.
func OpenReplay(
	ctx context.Context, c config.Transform, account string, drivers Drivers, log *slog.Logger,
) (*Replay, error) {
	c.On = slices.Clone(c.On[:1])
	if c.On[0] == config.ConsumerHook {
		c.On[0] = transform.OnDeliver.String()
	}
	c.Accounts = []string{account}
	if c.Grants != nil { // look-ups and requests need a broker
		c.Grants = &config.Grants{Counters: c.Grants.Counters, Publish: c.Grants.Publish}
	}
	plan, err := NewPlan(&config.Options{Transforms: []*config.Transform{&c}}, drivers)
	if err != nil {
		return nil, err
	}
	owner := NewTransforms(drivers, func() *broker.Broker { return nil }, time.Now, log)
	g, err := owner.openGeneration(ctx, plan.stages[0], true)
	if err != nil {
		return nil, err
	}
	return &Replay{generation: g, stage: g.stages(&plan.stages[0], plan)[0], account: account}, nil
}

// Selects reports whether the transform's filters select a subject.
func (r *Replay) Selects(subject []byte) bool { return r.generation.selects(subject) }

// Description returns the description of the transform's driver.
func (r *Replay) Description() transform.Description { return r.generation.description }

// KeepWholeOutputs lifts the limits of a sample on the number and the size of its outputs.
func (r *Replay) KeepWholeOutputs() { r.whole = true }

// Run returns a sample for each of the messages.
func (r *Replay) Run(ctx context.Context, messages []transform.Message) []observe.Sample {
	var samples []observe.Sample
	var answer transform.Answer
	for len(messages) > 0 {
		part, stage := r.nextCall(messages)
		messages = messages[len(part):]
		batch := transform.Batch{Hook: r.stage.Hook, Account: r.account, Connection: auth.Standard, Messages: part}
		answer.Reset()
		began := time.Now()
		err := callAside(ctx, stage, &batch, &answer)
		r.cost.Add(observe.Cost{Messages: uint64(len(part)), Time: time.Since(began)})
		for i, m := range part {
			sample := observe.Sample{
				On: batch.Hook.String(), Account: r.account,
				Input: observe.NewMessage(m), Result: observe.NewResult(&answer, i, m),
			}
			if r.whole {
				sample.Result.CompleteOutputs(&answer, i, m)
			}
			if sample.Result.Verdict == observe.Failed {
				explainFailure(&sample.Result, stageOf(&r.stage), m, err)
			}
			samples = append(samples, sample)
		}
	}
	return samples
}

// nextCall returns the leading messages that one call gets, and its stage. They are so few that the cause of each
// failure is still known afterwards.
func (r *Replay) nextCall(messages []transform.Message) ([]transform.Message, *passage.Stage) {
	isMarker := func(m transform.Message) bool { return marker.Is(r.stage.Hook, auth.Standard, &m) }
	messages = messages[:min(len(messages), quarantineMessages)]
	switch n := slices.IndexFunc(messages, isMarker); n {
	case -1:
		return messages, &r.stage
	case 0:
		return messages[:1], (*passage.Stage)((*pipeline.Stage)(&r.stage).ForMarkers())
	default:
		return messages[:n], &r.stage
	}
}

// Cost returns the time in the transform so far.
func (r *Replay) Cost() observe.Cost { return r.cost }

// Close closes the transform, and waits for that.
func (r *Replay) Close() {
	r.generation.Release()
	<-r.generation.Closed()
}
