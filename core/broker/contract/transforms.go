package contract

import (
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/sdk/transform"
)

// Transforms is the transform pipeline of a server, as it applies to stored messages.
type Transforms Core

// Transforms returns that part of the core.
func (c Core) Transforms() Transforms { return Transforms(c) }

// Delegate returns what runs transforms for a service that reads or publishes for the users of an account.
func (t Transforms) Delegate(account string) runner.Delegate {
	return t.dispatcher.Transforms().Delegate(account)
}

// AcquirePipeline returns the current pipeline, which the caller must release, or nil.
func (t Transforms) AcquirePipeline() *pipeline.Pipeline { return t.dispatcher.Transforms().Acquire() }

// HasDeliverStages reports whether any account has deliver transforms.
func (t Transforms) HasDeliverStages() bool { return t.pipeline().HasStages(transform.OnDeliver) }

// EgressMayWait reports whether a transform on the way to receivers can block for each message.
func (t Transforms) EgressMayWait() bool { return t.pipeline().EgressMayWait() }

// IsSlowAtEgress reports whether a slow transform of an account selects a subject on its way to receivers.
func (t Transforms) IsSlowAtEgress(account string, subject []byte) bool {
	return t.pipeline().IsSlowAtEgress(account, subject)
}

// NoteAsk must precede a transform's request, so that no route waits for the transform with the response unread.
func (t Transforms) NoteAsk(account, subject string) {
	if a := t.dispatcher.ActiveAccount(account); a != nil && t.EgressMayWait() {
		a.NoteAsk(subject)
	}
}

// DeliverReadsSubscriber reports whether the result of deliver transforms may depend on the subscriber's user.
func (t Transforms) DeliverReadsSubscriber() bool { return t.pipeline().DeliverReadsSubscriber() }

// BacklogCongested reports whether an account's consumers should pause, because its deliver transforms are behind.
func (t Transforms) BacklogCongested(account string) bool {
	return t.dispatcher.BacklogCongested(account)
}

// WarnedOfDrop reports whether the one warning about a stage's drops has been logged.
func (t Transforms) WarnedOfDrop(s *pipeline.Stage) bool {
	return t.dispatcher.Transforms().WarnedOfDrop(s)
}

// WarnOfSilentDrop logs that a stage without on_drop: ack has left a stream's publisher waiting.
func (t Transforms) WarnOfSilentDrop(s *pipeline.Stage, account, stream string) {
	t.dispatcher.Transforms().WarnOfSilentDrop(s, account, stream)
}

// BeginReload keeps changed mappings from taking effect before FinishReload.
func (t Transforms) BeginReload() { t.dispatcher.BeginReload() }

// FinishReload calls commit, and lets the transforms that it sets take effect together with the current mappings.
func (t Transforms) FinishReload(commit func()) { t.dispatcher.FinishReload(commit) }

// CancelIngest ends all present and later calls of ingest transforms, so that the streams can close.
func (t Transforms) CancelIngest() { t.dispatcher.Transforms().CancelIngest() }

func (t Transforms) pipeline() *pipeline.Pipeline { return t.dispatcher.Transforms().Current() }

// PublicationHolder is an observer that keeps the publications about its message, to send them later.
type PublicationHolder = delivery.PublicationHolder
