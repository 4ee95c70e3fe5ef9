package session

import (
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/session/decision"
	"github.com/trellismq/trellis/core/session/lease"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	// maxLookahead bounds the batch that is made from a connection's unexecuted input, and so the time for which a
	// client that floods keeps its turn. maxScanned bounds the operations that are examined for it.
	maxLookahead, maxScanned = 64, 1024
	// maxStarted is the number of a batch's questions that wait for a call or an answer.
	maxStarted = 32
	// maxRefusals bounds the finished questions that a connection keeps.
	maxRefusals = 4096
)

// Step is an operation that may need a decision. Then is asked only after a yes for Key, unless its subject is empty:
// an MQTT filter such as a/# takes two subscriptions.
type Step struct{ Key, Then decision.Key }

// PublishStep returns the step of a publish. It refers to the memory of name.
func PublishStep(name []byte) Step { return Step{Key: publishKey(name)} }

// SubscribeStep returns the step of a subscription to name, and then to parent unless that is empty or the same.
func SubscribeStep(name, parent, queue string) Step {
	if parent == name {
		parent = ""
	}
	return Step{subscribeKey(name, queue), subscribeKey(parent, queue)}
}

// Lookahead is a [Codec] that can tell which operations follow the current one, so that they are decided together.
type Lookahead interface {
	// Upcoming returns the operations that have been read and not executed. It is called on the goroutine that serves
	// the connection. The steps may refer to the input.
	Upcoming() iter.Seq[Step]
}

// questions is the new questions of a connection.
type questions struct {
	mu   sync.Mutex // guards all below, and every batch
	rate decision.Rate
	// byKey has the questions of batches: those in progress, and those that did not get a yes. A no stays for the
	// operations that had been read when it was given, however long they wait for earlier ones.
	byKey map[decision.Key]*question
	batch *batch // the latest, or nil
}

// question is one pass through the chain. The fields below done may be read once that is closed.
type question struct {
	batch *batch // or nil
	check *lease.Check
	done  chan struct{}

	isRefused bool
	err       error
	finished  time.Time
}

// batch is the questions that a connection asks together.
type batch struct {
	decision.Batch
	cancel      context.CancelFunc
	isCancelled func() bool
	began       time.Time
	steps       []Step // that have not been started
	started     int    // questions that have not finished
	// publishes is set if it has the question of a message, which counts even if its client has left.
	publishes bool
	// hasAnswer is set once a question has succeeded. Until then, the backend may be failing for everything.
	hasAnswer bool
	// latestQueued is closed when the latest question has its place in the queue, or has finished. It may be nil.
	latestQueued <-chan struct{}
}

func (b *batch) isActive() bool {
	return b != nil && !b.isCancelled() && (b.started > 0 || len(b.steps) > 0)
}

// ExpectOperations has steps decided together, in the background. The caller then executes them in that order. It is
// for the goroutine that serves the connection.
func (c *Conn) ExpectOperations(steps iter.Seq[Step]) {
	g := c.login.current()
	if g.decisions == nil {
		return
	}
	var undecided []Step
	for step := range steps {
		undecided = c.appendUndecided(undecided, g, step)
	}
	d := g.decisions
	d.asked.mu.Lock()
	defer d.asked.mu.Unlock()
	if len(undecided) > 0 && !d.asked.batch.isActive() {
		b := c.beginQuestionsLocked(d, undecided, len(undecided) == 1)
		c.startStepsLocked(d, b, 1)
	}
}

// appendUndecided adds the part of a step that needs a question, in its own memory.
func (c *Conn) appendUndecided(steps []Step, g *grant, step Step) []Step {
	state := c.stateOf(g, step.Key)
	if state == decision.Allowed && step.Then.Subject != "" {
		return c.appendUndecided(steps, g, Step{Key: step.Then})
	}
	isUseless := step.Key.Action == auth.Subscribe && g.decisions != nil && g.decisions.clientHasLeft.Load()
	if state != decision.Undecided || isUseless {
		return steps
	}
	if step.Key.Action == auth.Publish {
		name := []byte(step.Key.Subject)
		if (*sender)(c).ExpectsResponse(name) || c.publisher.IsMapped(name) {
			return steps
		}
	}
	return append(steps, Step{ownKey(step.Key), ownKey(step.Then)})
}

func ownKey(k decision.Key) decision.Key {
	return decision.Key{Action: k.Action, Subject: strings.Clone(k.Subject), Queue: strings.Clone(k.Queue)}
}

// upcomingSteps returns the questions of the input that follows the operation k.
func (c *Conn) upcomingSteps(k decision.Key) (steps []Step) {
	codec, canLookAhead := c.codec.(Lookahead)
	if !canLookAhead {
		return nil
	}
	g, scanned := c.login.current(), 0
	for step := range codec.Upcoming() {
		isRepeated := step.Key == k || slices.Contains(steps, step)
		if !isRepeated {
			steps = c.appendUndecided(steps, g, step)
		}
		scanned++
		if len(steps) == maxLookahead || scanned == maxScanned {
			break
		}
	}
	return steps
}

// questionFor returns the question about an operation, and starts it if there is none.
func (c *Conn) questionFor(d *decisions, k decision.Key, policy OutagePolicy) *question {
	d.asked.mu.Lock()
	defer d.asked.mu.Unlock()
	switch {
	case policy == RefuseOperation: // its caller cannot wait for a crowd, and may be any goroutine
		return c.startLocked(d, nil, Step{Key: k})
	case d.asked.byKey[k] != nil:
		return d.asked.byKey[k]
	case !d.asked.batch.isActive():
		steps := c.upcomingSteps(k)
		c.beginQuestionsLocked(d, steps, len(steps) == 0)
	}
	return c.startLocked(d, d.asked.batch, Step{Key: k})
}

func (c *Conn) beginQuestionsLocked(d *decisions, steps []Step, isSingle bool) *batch {
	ctx, cancel := context.WithCancel(context.Background())
	b := &batch{cancel: cancel, began: c.manager.clock.Now(), steps: steps}
	b.isCancelled = func() bool { return ctx.Err() != nil }
	b.Single = isSingle
	b.Cancelled = ctx.Done()
	b.OnCall = func() bool {
		d.asked.mu.Lock()
		defer d.asked.mu.Unlock()
		c.cancelIfUselessLocked(d, b)
		if b.isCancelled() {
			return false
		}
		// A batch has one question in the queue until that is answered, so a crowd needs few goroutines.
		if b.hasAnswer {
			c.startStepsLocked(d, b, 2)
		}
		return true
	}
	d.asked.batch = b
	return b
}

// cancelIfUselessLocked cancels a batch whose connection has closed, or that has only subscriptions of a client that
// has left. A short wait does not count, because a client may close its side and still read the responses.
func (c *Conn) cancelIfUselessLocked(d *decisions, b *batch) {
	if !b.publishes && c.manager.clock.Now().Sub(b.began) >= hangUpInterval && c.hasLeft() {
		d.clientHasLeft.Store(true)
		b.cancel()
	}
	if c.IsClosed() {
		b.cancel()
	}
}

// startStepsLocked starts up to count further questions of a batch.
func (c *Conn) startStepsLocked(d *decisions, b *batch, count int) {
	for count > 0 && len(b.steps) > 0 && b.started < maxStarted && !b.isCancelled() {
		step := b.steps[0]
		b.steps = b.steps[1:]
		if c.needsQuestionLocked(d, step.Key) {
			c.startLocked(d, b, step)
			count--
		}
	}
}

func (c *Conn) needsQuestionLocked(d *decisions, k decision.Key) bool {
	g := c.login.current()
	return k.Subject != "" && g.decisions == d && d.asked.byKey[k] == nil && c.stateOf(g, k) == decision.Undecided
}

// startLocked asks the first question of a step in the background. b may be nil.
func (c *Conn) startLocked(d *decisions, b *batch, step Step) *question {
	m := c.manager
	q := &question{batch: b, check: m.leases.Login(), done: make(chan struct{})}
	if d.asked.byKey == nil {
		d.asked.byKey = make(map[decision.Key]*question)
	}
	queued := make(chan struct{})
	request := decision.Question{OnQueued: sync.OnceFunc(func() { close(queued) })}
	var previousQueued <-chan struct{}
	if b != nil {
		d.asked.byKey[step.Key] = q
		request.Batch = &b.Batch
		previousQueued = b.latestQueued
		b.latestQueued = queued
		b.started++
		b.publishes = b.publishes || step.Key.Action == auth.Publish
	}
	delay := d.asked.rate.Take(m.clock.Now())
	go func() {
		if delay > 0 {
			m.clock.Sleep(m.ctx, delay)
		}
		if previousQueued != nil { // a later question that hangs must not take the call of an earlier one
			<-previousQueued
		}
		q.isRefused, q.err = c.askAndRemember(q.check, d, step.Key, request)
		request.OnQueued() // it may have needed no call
		c.finishQuestion(d, q, step)
	}()
	return q
}

func (c *Conn) finishQuestion(d *decisions, q *question, step Step) {
	d.asked.mu.Lock()
	defer d.asked.mu.Unlock()
	defer close(q.done)
	q.finished = c.manager.clock.Now()
	b := q.batch
	if b == nil {
		return
	}
	isKept := q.isRefused || q.err != nil && !errors.Is(q.err, decision.ErrCancelled)
	if !isKept || len(d.asked.byKey) > maxRefusals {
		delete(d.asked.byKey, step.Key)
	}
	b.started--
	if q.err != nil { // a backend that fails for everything must not get the whole batch
		b.cancel()
		return
	}
	b.hasAnswer = true
	if !q.isRefused && !b.isCancelled() && c.needsQuestionLocked(d, step.Then) {
		c.startLocked(d, b, Step{Key: step.Then})
	}
	if b.started == 0 {
		c.startStepsLocked(d, b, 1)
	}
}

// forget drops the finished questions that selects accepts.
func (all *questions) forget(selects func(*question) bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.byKey, func(_ decision.Key, q *question) bool { return !q.finished.IsZero() && selects(q) })
	if len(all.byKey) == 0 && !all.batch.isActive() { // an idle connection keeps no memory for them
		all.byKey = nil
		all.batch = nil
	}
}

// forgetOldRefusals precedes new input, which must not get a no from before the life of a denial.
func (c *Conn) forgetOldRefusals(d *decisions) {
	d.asked.forget(func(q *question) bool {
		return q.err != nil || c.manager.clock.Now().Sub(q.finished).Abs() >= decision.DenialLifetime
	})
}
