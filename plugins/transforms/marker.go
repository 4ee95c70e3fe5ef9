package transforms

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/trellismq/trellis/internal/core/pipeline"
	"github.com/trellismq/trellis/internal/marker"
	"github.com/trellismq/trellis/sdk/transform"
)

// A marker passes whatever a transform decides by its missing payload. What the transform decides by the subject, the
// headers or the client still holds: a marker must not get around a route, a guard or the mask of a header.

// ForMarkers returns the stage that gets markers, or nil if the driver has nothing to do with payloads.
func (s *stage) ForMarkers() transform.Transformer {
	if (s.description.Reads|s.description.Writes)&transform.Payload == 0 {
		return nil
	}
	variant := *s
	variant.markers = true
	return &variant
}

// ForMarkers keeps markers from the watcher, which would take them for empty messages.
func (r *recorder) ForMarkers() transform.Transformer { return stageOf(&r.inner).ForMarkers() }

// ForMarkers keeps markers from the watcher.
func (probe) ForMarkers() transform.Transformer { return probe(func(sighting) {}) }

// reportsPayloadUse reports whether the driver understands [marker.Reply].
func (p *planned) reportsPayloadUse() bool {
	return p.Driver == "rule" || p.description.Name == "script"
}

// judgesPayloads reports whether a rejection or drop by the driver is taken to rest on the payload.
func (p *planned) judgesPayloads() bool {
	reads := p.description.Reads
	return reads&transform.Payload != 0 && reads&(transform.Publisher|transform.Subscriber) == 0
}

// markerWrites returns the parts of a marker that the driver may change.
func (p *planned) markerWrites() transform.Parts {
	writes := p.description.Writes & (transform.Subject | transform.Header)
	if p.judgesPayloads() && p.description.Reads&transform.Subject == 0 { // it routes by the payload
		writes &^= transform.Subject
	}
	return writes
}

// evaluateMarkers is evaluate for a batch of markers. It calls the driver for one at a time, since failures are usual.
func (s *stage) evaluateMarkers(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	skips := s.judgesPayloads() && s.markerWrites() == 0
	var result transform.Answer
	for i := range batch.Messages {
		if skips {
			answer.Keep()
			continue
		}
		err := s.callWithMarker(ctx, batch, &batch.Messages[i], &result)
		if blamesNoMessage(err) || ctx.Err() != nil {
			pipeline.FailRest(answer, len(batch.Messages), publicReason(cmp.Or(err, ctx.Err())))
			break
		}
		s.answerMarker(batch, &batch.Messages[i], result.Result(0, 0), err, answer)
	}
	return s.checkOutput(batch, answer)
}

func (s *stage) callWithMarker(
	ctx context.Context, batch *transform.Batch, m *transform.Message, result *transform.Answer,
) error {
	var single transform.Batch
	whole := *batch
	whole.Messages = []transform.Message{*m}
	narrow(&single, &whole, s.description.Reads)
	if s.reportsPayloadUse() {
		single.Messages[0].Reply = []byte(marker.Reply)
	}
	result.Reset()
	began := s.stats.beginCall(1)
	err := s.call(ctx, &single, result)
	s.stats.endCall(began, 1)
	return cmp.Or(err, s.description.Check(result, 1))
}

// answerMarker adds the result for a marker to answer, given the driver's result and error.
func (s *stage) answerMarker(
	batch *transform.Batch, m *transform.Message, r transform.Result, err error, answer *transform.Answer,
) {
	reason := string(r.Reason())
	failed := r.Verdict == transform.Unanswered
	mayGuard := s.description.Reads&transform.Publisher != 0 && isInbound(batch.Hook)
	switch reports := s.reportsPayloadUse(); {
	case r.Verdict == transform.Unchanged:
		answer.Keep()
	case r.Verdict == transform.Replaced:
		s.changeMarker(m, r, answer)
	case reports && (reason == marker.ReadPayload || reason == marker.ReadPayloadWithHeaders):
		passMarker(batch.Hook, m, reason == marker.ReadPayloadWithHeaders, answer)
	case s.judgesPayloads(), failed && !reports && !mayGuard && s.description.Reads&transform.Payload != 0:
		passMarker(batch.Hook, m, s.description.Writes&transform.Header != 0, answer)
	case failed:
		err = cmp.Or(err, errInvalidResult)
		s.stats.failures.Add(1)
		s.stats.quarantine(s.host.log, s.host.Now(), batch, m, errorOf(err, 0))
		pipeline.FailRest(answer, answer.Answered()+1, cmp.Or(reason, publicReason(err)))
	case r.Verdict == transform.Dropped:
		answer.Drop()
	default:
		answer.Reject(reason)
	}
}

func isInbound(hook transform.Hooks) bool { return hook&(transform.OnPublish|transform.OnIngest) != 0 }

// passMarker passes a marker for which the driver needed a payload. If it might have masked a header, readers get none
// of the application's.
func passMarker(hook transform.Hooks, m *transform.Message, writesHeaders bool, answer *transform.Answer) {
	if !writesHeaders || isInbound(hook) {
		answer.Keep()
		return
	}
	answer.Replace(transform.Change{}.WithHeader(marker.WithFields(m.Header, nil)))
}

// changeMarker applies the subjects and the application's headers of a result. Each subject gets one marker.
func (s *stage) changeMarker(m *transform.Message, r transform.Result, answer *transform.Answer) {
	var changes []transform.Change
	var subjects [][]byte
	for n := range r.Messages {
		out := r.Message(n, *m)
		parts := r.Changes(n) & s.markerWrites()
		if parts&transform.Subject == 0 {
			out.Subject = m.Subject
		}
		if slices.ContainsFunc(subjects, func(name []byte) bool { return bytes.Equal(name, out.Subject) }) {
			continue
		}
		out.Header = marker.WithFields(m.Header, out.Header)
		subjects = append(subjects, out.Subject)
		changes = append(changes, transform.ChangeOf(parts, &out))
	}
	answer.Replace(changes...)
}
