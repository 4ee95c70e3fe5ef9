package transforms

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// coalescingFake is a fake whose transformers take several batches, like those of a process.
type coalescingFake struct {
	*fake
	accepts bool
}

func (f coalescingFake) Open(context.Context, *option.Settings, sdk.Host) (transform.Transformer, error) {
	return coalescingFaked{&faked{driver: f.fake}, f.accepts}, nil
}

type coalescingFaked struct {
	*faked
	accepts bool
}

func (f coalescingFaked) Coalesces() bool { return f.accepts }

func (f coalescingFaked) TransformBatches(
	ctx context.Context, _ time.Duration, batches []*transform.Batch, answers []*transform.Answer,
) (int, error) {
	for i, batch := range batches {
		if err := f.Transform(ctx, batch, answers[i]); err != nil {
			return i + 1, err
		}
	}
	return len(batches), nil
}

func fullBatch() *transform.Batch {
	b := &transform.Batch{Hook: transform.OnPublish}
	for range pipeline.MaxBatch {
		b.Messages = append(b.Messages, transform.Message{Subject: []byte("in"), Payload: []byte("to in.x")})
	}
	return b
}

func TestOnlyFastPluginsWithoutEffectsShareRoundTrips(t *testing.T) {
	t.Parallel()
	const usual = "on: publish, timeout: 2s"
	for name, test := range map[string]struct {
		config         string
		perBatch       time.Duration
		err            error
		older, effects bool
		want           int
	}{
		"fast":          {config: usual, perBatch: time.Millisecond, want: maxBatchesPerTrip},
		"slower":        {config: usual, perBatch: 30 * time.Millisecond, want: 3},
		"slow":          {config: usual, perBatch: time.Second, want: 1},
		"short timeout": {config: "on: publish, timeout: 20ms", perBatch: time.Millisecond, want: 1},
		"failed":        {config: usual, perBatch: time.Millisecond, err: errors.New("on purpose"), want: 1},
		"older plugin":  {config: usual, perBatch: time.Millisecond, older: true, want: 1},
		"effects":       {config: usual, perBatch: time.Millisecond, effects: true, want: 1},
		"two hooks":     {config: "on: [publish, deliver], timeout: 2s", perBatch: time.Millisecond, want: 1},
	} {
		driver := coalescingFake{newFake("fake"), !test.older}
		driver.description.Effects = test.effects
		s := newSetting(t, driver)
		s.use(`driver: fake, subjects: ">", ` + test.config)
		first := stageOf(&s.transforms.current.stages[0])
		if got := first.BatchesPerTrip(); got != 1 {
			t.Errorf("%s: %d batches before the first call", name, got)
		}
		first.pace.record(fullBatch(), test.perBatch, test.err)
		if got := first.BatchesPerTrip(); got != test.want {
			t.Errorf("%s: %d batches, want %d", name, got, test.want)
		}
	}
}

func TestEachBatchOfATripIsCheckedIsolatedAndCounted(t *testing.T) {
	t.Parallel()
	s := newSetting(t, coalescingFake{newFake("fake"), true})
	s.use(`driver: fake, on: publish, subjects: "in.>", timeout: 1h`)
	batches := []*transform.Batch{fullBatch(), fullBatch(), fullBatch()}
	answers := []*transform.Answer{{}, {}, {}}
	const invalid, failing = 5, 70
	batches[0].Messages[invalid].Payload = []byte("to elsewhere")
	batches[1].Messages[failing].Payload = []byte("fail")
	handled := stageOf(&s.transforms.current.stages[0]).TransformBatches(t.Context(), batches, answers)
	if handled != 2 || answers[2].Answered() != 0 {
		t.Fatalf("%d batches are handled", handled)
	}
	for n, culprit := range []int{invalid, failing} {
		for i := range pipeline.MaxBatch {
			if verdict := answers[n].Result(i, 0).Verdict; (verdict == transform.Unanswered) != (i == culprit) {
				t.Errorf("message %d of batch %d is %v", i, n, verdict)
			}
		}
	}
	usage := s.transforms.Usage()[0]
	if usage.Calls != 2 || usage.Messages != 2*pipeline.MaxBatch || usage.Quarantined != 2 || usage.Verdicts.Failed != 2 {
		t.Errorf("usage %+v", usage)
	}
}
