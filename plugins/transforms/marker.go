package transforms

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/marker"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/standin"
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
	return p.Driver == "rule" || p.isScript()
}

func (p *planned) isScript() bool { return p.description.Name == "script" }

// markerWrites returns the parts of a marker that the driver may change.
func (p *planned) markerWrites() transform.Parts {
	writes := p.description.Writes & (transform.Subject | transform.Header)
	if p.description.Reads&^transform.Account == transform.Payload { // it routes by the payload
		writes &^= transform.Subject
	}
	return writes
}

// evaluateMarkers is evaluate for a batch of markers. It calls the driver for one at a time, since failures are usual.
func (s *stage) evaluateMarkers(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	skips := s.description.Reads == transform.Payload && s.markerWrites() == 0
	var result transform.Answer
	began := time.Now()
	for i := range batch.Messages {
		if s.timeout > 0 && time.Since(began) >= stepTime {
			yield(answer)
		}
		if answer.Yield() {
			break
		}
		if skips {
			answer.Keep()
			continue
		}
		if err := s.answerMarker(ctx, batch, &batch.Messages[i], &result, answer); err != nil {
			pipeline.FailRest(answer, len(batch.Messages), publicCause(err))
			break
		}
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
	if s.reportsPayloadUse() && len(m.Payload) == 0 {
		single.Messages[0].Reply = []byte(marker.Reply)
	}
	result.Reset()
	began := s.beginCall()
	err := s.call(ctx, &single, result)
	s.endCall(began, 1)
	return cmp.Or(err, s.description.Check(result, 1))
}

// answerMarker adds the result for a marker to answer, unless the driver cannot be called. result is scratch.
func (s *stage) answerMarker(
	ctx context.Context, batch *transform.Batch, m *transform.Message, result, answer *transform.Answer,
) error {
	ctx = standin.First(ctx)
	err := s.callWithMarker(ctx, batch, m, result)
	if blamesNoMessage(err) || ctx.Err() != nil {
		return cmp.Or(err, ctx.Err())
	}
	r := result.Result(0, 0)
	use, needed := s.payloadUse(r)
	if !needed {
		for _, p := range r.Publications() {
			answer.Publish(answer.Answered(), p)
		}
	}
	switch {
	case needed:
		s.answerWithoutPayload(ctx, batch, m, use, result, answer)
	case r.Verdict == transform.Unchanged:
		answer.Keep()
	case r.Verdict == transform.Replaced:
		s.changeMarker(m, r, answer)
	case r.Verdict == transform.Dropped:
		answer.Drop()
	case r.Verdict == transform.Rejected:
		answer.Reject(string(r.Reason()))
		if r.Temporary() {
			answer.MarkTemporary(answer.Answered() - 1)
		}
	default:
		err = cmp.Or(err, errInvalidResult)
		s.stats.failures.Add(1)
		s.quarantine(batch, m, errorOf(err, 0))
		cause := publicCause(err)
		if len(r.Reason()) > 0 {
			cause = pipeline.CauseOf(&r)
		}
		pipeline.FailRest(answer, answer.Answered()+1, cause)
	}
	return nil
}

// payloadUse describes a driver that has no result for a marker, because it needs the payload.
type payloadUse struct {
	guards transform.Parts // by which it might have refused the marker
	writes transform.Parts // that it might have changed
}

// scriptUses has the entries of a script's [marker.ReadPayload].
var scriptUses = map[string]payloadUse{
	"headers?":    {guards: transform.Header, writes: transform.Header}, // they can be changed in place
	"headers=":    {writes: transform.Header},
	"subject?":    {guards: transform.Subject},
	"subject=":    {guards: transform.Subject, writes: transform.Subject},
	"publisher?":  {guards: transform.Publisher},
	"subscriber?": {guards: transform.Subscriber},
	"account?":    {guards: transform.Account},
	"connection?": {guards: transform.Connection},
}

// payloadUse reports whether the result for a marker may rest on its missing payload.
func (s *stage) payloadUse(r transform.Result) (use payloadUse, needed bool) {
	if s.reportsPayloadUse() {
		entries, needed := strings.CutPrefix(string(r.Reason()), marker.ReadPayload)
		for entry := range strings.FieldsSeq(entries) {
			use.guards |= scriptUses[entry].guards
			use.writes |= scriptUses[entry].writes
		}
		return use, needed
	}
	const client = transform.Publisher | transform.Subscriber
	reads := s.description.Reads
	needed = r.Verdict == transform.Unanswered || !accepts(r) && reads&client == 0
	return payloadUse{reads & (client | transform.Header), s.markerWrites()}, needed && reads&transform.Payload != 0
}

func accepts(r transform.Result) bool {
	return r.Verdict == transform.Unchanged || r.Verdict == transform.Replaced
}

// reroutes reports whether a result has another subject. If that comes from a stand-in payload, it may not be where
// the values went.
func reroutes(m *transform.Message, r transform.Result) bool {
	for n := range r.Messages {
		if !bytes.Equal(r.Message(n, *m).Subject, m.Subject) {
			return true
		}
	}
	return false
}

const markerRefused = "the transform may be a guard or a route, and does not accept this marker; " +
	"to allow it, the transform must keep or route markers before it reads the payload"

// answerWithoutPayload adds the result for a marker whose payload the driver needs. If the driver may also guard or
// route, it is asked what it does with an empty JSON object from the same client, with the same subject and headers.
func (s *stage) answerWithoutPayload(
	ctx context.Context, batch *transform.Batch, m *transform.Message, use payloadUse, result, answer *transform.Answer,
) {
	delivery := marker.IsDelivery(batch.Hook, m)
	if delivery {
		use.guards &= transform.Subscriber
	} else if marker.EndsBatch(m.Reply, m.Header) { // the batch's messages were judged
		use.guards = 0
	}
	var r transform.Result
	mayRepeatCall := !s.description.Effects || s.onlyPublishes
	switch {
	case mayRepeatCall && (use.guards != 0 || use.writes != 0 && !delivery):
		err := s.callWithStandIn(standin.Second(ctx), batch, m, result)
		r = result.Result(0, 0)
		if delivery && err != nil && strings.Contains(errorOf(err, 0).Error(), "TypeError") {
			use.guards = 0 // a script has missed a member, which is no refusal of the reader
		}
	case mayRepeatCall && !delivery && s.MayPublish(): // only to learn what it would publish
		_ = s.callWithStandIn(standin.Silent(ctx), batch, m, result)
	}
	if !delivery && s.MayPublish() && !s.couldLoop(m) {
		s.reportDiscarded(batch, result.Result(0, 0), mayRepeatCall)
	}
	switch {
	case use.guards != 0 && !accepts(r), !delivery && !marker.EndsBatch(m.Reply, m.Header) && reroutes(m, r):
		answer.Reject(markerRefused)
	case r.Verdict == transform.Replaced && !delivery:
		s.changeMarker(m, r, answer)
	case use.writes&transform.Header == 0, accepts(r) && !delivery:
		answer.Keep()
	default: // it might have masked a header
		answer.Replace(transform.Change{}.WithHeader(marker.WithFields(m.Header, nil)))
	}
}

func (s *stage) callWithStandIn(
	ctx context.Context, batch *transform.Batch, m *transform.Message, result *transform.Answer,
) error {
	standIn := *m
	standIn.Payload = []byte("{}")
	return s.callWithMarker(ctx, batch, &standIn, result)
}

// reportDiscarded counts and logs the publications about a marker whose payload the driver needs. isComplete says that
// the result is that for a stand-in payload. Otherwise the driver may have stopped before it has published.
func (s *stage) reportDiscarded(batch *transform.Batch, r transform.Result, isComplete bool) {
	count := len(r.Publications())
	if count == 0 && isComplete {
		return
	}
	why := fmt.Sprintf("transform %q reads the payload of a marker, such as the deletion of a key, which has none. "+
		"Let it handle markers first", s.Name)
	s.host.owner.publisher.lose(batch.Account, count, why, nil)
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
