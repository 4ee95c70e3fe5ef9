package transforms

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// tapLease is how long a tap outlives its last poll.
	tapLease = 5 * time.Second
	// maxTaps is the number of taps that the operator, and each tenant, may have on a server.
	maxTaps = 16
	// maxTapBytes bounds the samples that wait for a poll. A full tap takes no more.
	maxTapBytes = 256 << 10
)

var errTooManyTaps = errors.New("too many taps")

// tapKey identifies a tap. Its ID is the requester's choice, so tenants must not share a namespace.
type tapKey struct{ tenant, name, id string }

// tapTable holds the running taps. Its lock is taken before that of Transforms.
type tapTable struct {
	mu   sync.Mutex
	taps map[tapKey]*tap
}

// tap samples the input and output of a transform, whichever version is installed.
type tap struct {
	owner    *Transforms
	name     string
	interval time.Duration // between samples, on average
	started  time.Time
	// due is the time since started at which the next sample may be taken. It lags by up to a second, which allows a
	// burst of a second's samples.
	due atomic.Int64

	lease   *time.Timer // guarded by tapTable.mu, like expires
	expires time.Time

	mu      sync.Mutex // guards all below
	samples []observe.Sample
	bytes   int
}

// Tap returns the samples that a tap has taken since the last call, and starts it in the first. It reports whether the
// transform is installed, and starts no tap otherwise. The tap ends unless it is polled again within five seconds.
func (t *Transforms) Tap(r observe.Request) (samples []observe.Sample, found bool, err error) {
	if r.Rate < 0 || r.Rate > observe.MaxRate {
		return nil, false, fmt.Errorf("rate %d: want 1 to %d samples per second", r.Rate, observe.MaxRate)
	}
	if !t.isInstalledFor(r.Name, r.Tenant) {
		return nil, false, nil
	}
	t.taps.mu.Lock()
	defer t.taps.mu.Unlock()
	key := tapKey{r.Tenant, r.Name, r.Tap}
	p := t.taps.taps[key]
	if p == nil {
		p, err = t.startTapLocked(key, r.Rate)
		if err != nil {
			return nil, true, err
		}
	}
	p.expires = time.Now().Add(tapLease)
	p.lease.Reset(tapLease)
	samples = p.take()
	for i := range samples {
		t.markHidden(r.Name, &samples[i])
	}
	return samples, true, nil
}

// isInstalledFor reports whether a transform is installed, and belongs to the tenant, unless that is empty.
func (t *Transforms) isInstalledFor(name, tenant string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.current != nil && slices.ContainsFunc(t.current.plan.stages, func(p planned) bool {
		return p.Name == name && (tenant == "" || p.tenant() == tenant)
	})
}

func (t *Transforms) startTapLocked(key tapKey, rate int) (*tap, error) {
	running := 0
	for other := range t.taps.taps {
		if other.tenant == key.tenant {
			running++
		}
	}
	if running == maxTaps {
		return nil, fmt.Errorf("%w: %d are running", errTooManyTaps, maxTaps)
	}
	if rate == 0 {
		rate = observe.DefaultRate
	}
	p := &tap{owner: t, name: key.name, interval: time.Second / time.Duration(rate), started: time.Now()}
	p.due.Store(int64(-time.Second))
	if err := t.attach(p); err != nil {
		return nil, err
	}
	p.lease = time.AfterFunc(tapLease, func() { t.expireTap(key, p) })
	if t.taps.taps == nil {
		t.taps.taps = make(map[tapKey]*tap)
	}
	t.taps.taps[key] = p
	return p, nil
}

// expireTap ends a tap, unless a poll has renewed its lease while the timer fired.
func (t *Transforms) expireTap(key tapKey, p *tap) {
	t.taps.mu.Lock()
	defer t.taps.mu.Unlock()
	if t.taps.taps[key] == p && !time.Now().Before(p.expires) {
		delete(t.taps.taps, key)
		t.detach(p)
	}
}

func (p *tap) instrument(stages []passage.Stage) []passage.Stage {
	var all []passage.Stage
	for _, s := range stages {
		switch {
		case s.Name != p.name:
		case s.Dependence == transform.OnMessage:
			s = recorded(s, watchedParts, p.seeResults)
		default:
			cached := uncounted(s)
			see := func(seen sighting) { p.seeInputs(seen, cached) }
			all = append(all, probeStage(s.Hook, watchedParts|s.Reads, s.Concerns, see))
		}
		all = append(all, s)
	}
	return all
}

func (p *tap) instrumentConsumer(s passage.Stage) passage.Stage {
	if s.Name != p.name {
		return s
	}
	return recordedForConsumer(s, watchedParts, p.seeResults)
}

// claim returns how many of n messages may be sampled now.
func (p *tap) claim(n int) int {
	now := time.Since(p.started)
	old := p.due.Load()
	due := max(time.Duration(old), now-time.Second)
	n = min(n, int((now-due)/p.interval))
	if n <= 0 {
		return 0
	}
	won := p.due.CompareAndSwap(old, int64(due+time.Duration(n)*p.interval))
	if !won {
		return 0
	}
	return n
}

// seeResults samples a batch for which the transform was called.
func (p *tap) seeResults(seen sighting) {
	for i := range p.claim(len(seen.batch.Messages)) {
		p.keep(seen, i)
	}
}

// seeInputs samples a batch whose results the broker has cached by subject. Asking for them again may block.
func (p *tap) seeInputs(seen sighting, s *passage.Stage) {
	n := p.claim(len(seen.batch.Messages))
	if n == 0 {
		return
	}
	part := *seen.batch
	part.Messages = part.Messages[:n]
	batch := cloneBatch(&part)
	go func() {
		var answer transform.Answer
		for i := range batch.Messages {
			inquire(s, &batch, &batch.Messages[i], &answer)
			p.keep(sighting{batch: &batch, answer: &answer, stage: stageOf(s)}, i)
		}
	}()
}

// keep samples message i of a batch that has its answer.
func (p *tap) keep(seen sighting, i int) {
	input := seen.batch.Messages[i]
	sample := observe.Sample{
		Time: p.owner.now().UTC(), On: seen.hook(), Account: seen.batch.Account,
		Input: observe.NewMessage(input), Result: observe.NewResult(seen.answer, i, input),
	}
	if sample.Result.Verdict == observe.Failed {
		explainFailure(&sample.Result, seen.stage, input, nil)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytes < maxTapBytes {
		p.samples = append(p.samples, sample)
		p.bytes += sample.Bytes()
	}
}

func (p *tap) take() []observe.Sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	samples := p.samples
	p.samples, p.bytes = nil, 0
	return samples
}
