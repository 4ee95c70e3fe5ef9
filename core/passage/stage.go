package passage

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// MostShown is the largest number of messages in one call of a transform.
	MostShown = pipeline.MaxBatch
	// MostMade is the largest number of messages that transforms may make of one.
	MostMade = pipeline.MaxOutputs
	// NoAnswer is the reason given for a message that is rejected because its transform returned no result.
	NoAnswer = pipeline.NoResult
)

// Stage is a transform at one hook.
type Stage struct {
	// Name identifies the stage in the log and in errors sent to publishers.
	Name string
	// Hook is the single hook at which the stage runs.
	Hook        transform.Hooks
	Transformer transform.Transformer
	// Reads is the message parts that the transform receives.
	Reads transform.Parts
	// Dependence says what its results depend on.
	Dependence transform.Dependence
	// Concerns reports whether the stage applies to a subject, in an account, for a type of publishing connection
	// (on deliver: of subscribing connection). It must be a pure function.
	Concerns func(account string, connection auth.ConnectionType, subject []byte) bool
	// Timeout limits each call. Zero means that the transform never blocks, and runs on the publisher's goroutine.
	Timeout time.Duration
	// Failure is applied to a message without a result: Unchanged, Dropped or Rejected.
	Failure transform.Verdict
	// Rejected, if not nil, receives each message that the stage rejects, also through Failure, as it entered the
	// stage. It must not block or retain the message. The copies that rejects_to publishes are left out.
	Rejected func(account string, m transform.Message, reason string)
	// RejectsTo is the subject on which Rejected publishes copies, if it does. The stage skips those.
	RejectsTo string
	// AcksDrops makes the server answer a stream's publisher if the transform drops its message. Failures do not count.
	AcksDrops bool
}

// Place is a hook in the context of an account and a connection.
type Place struct {
	Hook       transform.Hooks
	Account    string
	Connection auth.ConnectionType
	Subscriber string // a user name; empty unless the messages are for that user only
}

// Begin empties batch and fills in the context that the stage reads.
func (s *Stage) Begin(batch *transform.Batch, at *Place) {
	(*pipeline.Stage)(s).ResetBatch(batch, (*pipeline.HookPoint)(at))
}

// Inquire calls the transform with a message that has only a subject. An empty answer means that it failed.
func (s *Stage) Inquire(ctx context.Context, at *Place, subject []byte) *transform.Answer {
	return (*pipeline.Stage)(s).CallSubject(ctx, (*pipeline.HookPoint)(at), subject)
}
