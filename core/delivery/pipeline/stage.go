package pipeline

import (
	"context"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// MaxBatch is the largest number of messages in one call of a transform.
	MaxBatch = 256
	// MaxOutputs is the largest number of messages that transforms may make of one.
	MaxOutputs = transform.MaxExpansion
)

// Stage is a transform at one hook. core/passage.Stage, its public form, documents the fields.
type Stage struct {
	Name        string
	Hook        transform.Hooks
	Transformer transform.Transformer
	Reads       transform.Parts
	Dependence  transform.Dependence
	Concerns    func(account string, connection auth.ConnectionType, subject []byte) bool
	Timeout     time.Duration
	Failure     transform.Verdict
	Rejected    func(account string, m transform.Message, reason string)
	RejectsTo   string
	AcksDrops   bool
}

// HookPoint is a hook in the context of an account and a connection.
type HookPoint struct {
	Hook       transform.Hooks
	Account    string
	Connection auth.ConnectionType
	Subscriber string // a user name; empty unless the messages are for that user only
}

// ResetBatch empties batch and fills in the context that the stage reads.
func (s *Stage) ResetBatch(batch *transform.Batch, at *HookPoint) {
	*batch = transform.Batch{Hook: at.Hook, Messages: batch.Messages[:0]}
	if s.Reads&transform.Account != 0 {
		batch.Account = at.Account
	}
	if s.Reads&transform.Connection != 0 {
		batch.Connection = at.Connection
	}
	if s.Reads&transform.Subscriber != 0 {
		batch.Subscriber = at.Subscriber
	}
}

// CallSubject calls the transform with a message that has only a subject. The result is Unanswered if it failed.
func (s *Stage) CallSubject(ctx context.Context, at *HookPoint, subject []byte) *transform.Answer {
	c := new(call)
	s.ResetBatch(&c.batch, at)
	c.batch.Messages = append(c.batch.Messages, transform.Message{Subject: subject})
	if !s.invoke(ctx, c) {
		timedOut := new(transform.Answer)
		FailRest(timedOut, 1, TimedOut)
		return timedOut
	}
	return &c.answer
}

// call is the input and output of one call of a transform.
type call struct {
	batch  transform.Batch
	answer transform.Answer
	memory []byte // backs the messages of a call that may outlive its timeout
}

// invoke runs c, and reports whether the transform returned in time. If not, the transform keeps c. Its error is not
// needed: a message without a result has failed.
func (s *Stage) invoke(ctx context.Context, c *call) bool {
	if s.Timeout == 0 {
		_ = s.Transformer.Transform(ctx, &c.batch, &c.answer)
		return true
	}
	c.copyMessages()
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	done := make(chan struct{})
	go func() {
		defer cancel()
		_ = s.Transformer.Transform(ctx, &c.batch, &c.answer)
		close(done)
	}()
	<-ctx.Done()
	select {
	case <-done:
		return true
	default:
		return false
	}
}

// size returns the total length of the messages in bytes.
func (c *call) size() int64 { return messagesSize(c.batch.Messages) }

func messagesSize(messages []transform.Message) (n int64) {
	for i := range messages {
		m := &messages[i]
		n += int64(len(m.Subject) + len(m.Reply) + len(m.Header) + len(m.Payload))
	}
	return n
}

// copyMessages moves the messages into the call's own memory.
func (c *call) copyMessages() {
	if size := int(c.size()); cap(c.memory) < size {
		c.memory = make([]byte, 0, size)
	}
	c.memory = c.memory[:0]
	for i := range c.batch.Messages {
		m := &c.batch.Messages[i]
		for _, part := range [...]*[]byte{&m.Subject, &m.Reply, &m.Header, &m.Payload} {
			if *part == nil {
				continue
			}
			at := len(c.memory)
			c.memory = append(c.memory, *part...)
			*part = c.memory[at:len(c.memory):len(c.memory)]
		}
	}
}
