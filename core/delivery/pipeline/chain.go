package pipeline

import (
	"context"

	"github.com/trellismq/trellis/sdk/transform"
)

// maxCachedSubjects is the number of subjects for which a chain caches one stage's answers.
const maxCachedSubjects = 64

// maxCachedAnswer is the size in bytes of the largest answer that a chain caches.
const maxCachedAnswer = 4 << 10

// Chain is the stages at one hook point. It belongs to one goroutine.
type Chain struct {
	HookPoint
	// ToBucket is set if a service import takes the messages to the keys of a bucket, under another subject.
	ToBucket bool
	// IgnoresOrigins makes the stages select a copy only by its own subject.
	IgnoresOrigins bool

	stages []Stage
	cache  []map[string]*transform.Answer // by stage, then subject

	shared   *Clients // nil unless ShareAmong was called
	timeouts Timeouts
}

// NewChain returns the chain of p at a hook point. It may be empty.
func NewChain(p *Pipeline, at HookPoint) *Chain {
	return &Chain{HookPoint: at, stages: p.For(at.Hook, at.Account)}
}

// Empty reports whether the chain has no stages.
func (c *Chain) Empty() bool { return len(c.stages) == 0 }

// cachedAnswer returns the answer of a stage that depends only on the subject. Failures and large answers are not
// cached.
func (c *Chain) cachedAnswer(ctx context.Context, stage int, subject []byte) *transform.Answer {
	if c.cache == nil {
		c.cache = make([]map[string]*transform.Answer, len(c.stages))
	}
	if a := c.cache[stage][string(subject)]; a != nil {
		return a
	}
	a := c.stages[stage].CallSubject(ctx, &c.HookPoint, subject)
	if a.Result(0, 0).Verdict == transform.Unanswered || a.Size() > maxCachedAnswer {
		return a
	}
	if c.cache[stage] == nil || len(c.cache[stage]) == maxCachedSubjects {
		c.cache[stage] = make(map[string]*transform.Answer)
	}
	c.cache[stage][string(subject)] = a
	return a
}

// Resolve applies the leading stages that map subject to one fixed subject. It returns that subject and the index of
// the first stage that needs a [Run], or done if there is none.
func (c *Chain) Resolve(ctx context.Context, subject []byte) (from int, resolved []byte, done bool) {
	for i := range c.stages {
		s := &c.stages[i]
		if !s.Concerns(c.Account, c.Connection, subject) {
			continue
		}
		if s.Dependence == transform.OnMessage {
			return i, subject, false
		}
		switch r := c.cachedAnswer(ctx, i, subject).Result(0, 0); {
		case r.Share != transform.Whole, r.Once:
			return i, subject, false
		case r.Verdict == transform.Unchanged:
		case r.Verdict == transform.Replaced && r.Messages == 1:
			subject = r.Message(0, transform.Message{Subject: subject}).Subject
		default:
			return i, subject, false
		}
	}
	return len(c.stages), subject, true
}
