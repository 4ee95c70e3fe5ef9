package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/delivery/msgtrace"
)

// traceStep has the members of a trace's step that a forecast needs.
type traceStep struct {
	Type      string `json:"type"`
	Error     string `json:"error"`
	Stream    string `json:"stream"`
	Subject   string `json:"subject"`
	Duplicate uint64 `json:"duplicate"`
	Transform string `json:"transform"`
	On        string `json:"on"`
	Verdict   string `json:"verdict"`
	Same      bool   `json:"same"`
	Input     string `json:"subj"`
	Parts     int    `json:"parts"`
}

// forecast traces a message, and returns the step of a stream if the message would arrive there with its subject and
// payload. A dead letter has passed the transforms once, and no publish can skip them.
func forecast(r *request, m *nats.Msg, stream string) (arrival traceStep, _ error) {
	if err := checkTraceable(m); err != nil {
		return arrival, err
	}
	send := func(ctx context.Context, more func([]byte) bool) error {
		return r.conn.TraceChanges(ctx, m, r.host.PermitTrace, more)
	}
	document, expected, err := runTrace(r, send, func(d *traceDocument) bool { return d.wayTo(stream) != nil })
	if err != nil {
		return arrival, err
	}
	way := document.wayTo(stream)
	if way == nil { // the first server may have the reason
		way = document.stepsAt("")
	}
	var branch string // the stream that the ingest steps belong to
	isSplit := false
	for _, step := range way {
		step.restoreSubject(m.Subject)
		if step.Type == "js" {
			branch = step.Stream
		}
		if step.Type == "js" && branch == stream && arrival.Subject != m.Subject {
			arrival = step
		}
		isOfOtherPart := isSplit && step.Transform != "" && step.Input != "" && step.Input != m.Subject
		if isOfOtherPart { // such as an audit note
			continue
		}
		isSplit = isSplit || step.Parts > 1
		if step.Type == "in" || step.On == "publish" || step.On == "ingest" && branch == stream {
			err = cmp.Or(err, step.checkUnchanged())
		}
	}
	if err == nil && arrival.Stream == "" && !document.isComplete(expected) {
		return arrival, failure(http.StatusConflict, "a server on the way to stream %s has not reported whether the "+
			"message would arrive unchanged. It may be slow, have an older release, or be a leaf node that may "+
			"not respond", stream)
	}
	return arrival, cmp.Or(err, arrival.checkArrival(m.Subject, stream))
}

// wayTo returns the steps on the servers from the first one to that of a stream, or nil unless all have reported.
func (d *traceDocument) wayTo(stream string) (way []traceStep) {
	reaches := func(e traceEvent) bool {
		return slices.ContainsFunc(d.stepsAt(e.Hop), func(s traceStep) bool { return s.Stream == stream })
	}
	last := slices.IndexFunc(d.Events, reaches)
	if last < 0 {
		return nil
	}
	for hop := d.Events[last].Hop; ; hop = parentHop(hop) {
		steps := d.stepsAt(hop)
		if steps == nil {
			return nil
		}
		way = append(steps, way...)
		if hop == "" {
			return way
		}
	}
}

// stepsAt returns the steps on the server that a hop leads to, or nil without a readable report.
func (d *traceDocument) stepsAt(hop string) []traceStep {
	i := slices.IndexFunc(d.Events, func(e traceEvent) bool { return e.Hop == hop })
	if i < 0 {
		return nil
	}
	steps := make([]traceStep, len(d.Events[i].Steps))
	for n, raw := range d.Events[i].Steps {
		if json.Unmarshal(raw, &steps[n]) != nil {
			return nil
		}
	}
	return steps
}

// restoreSubject replaces the digests that stand for the message's own subject.
func (s *traceStep) restoreSubject(subject string) {
	digest := msgtrace.Digest(subject)
	if s.Subject == digest {
		s.Subject = subject
	}
	if s.Input == digest {
		s.Input = subject
	}
}

func (s *traceStep) checkUnchanged() error {
	switch {
	case s.Type == "in" && s.Error != "":
		return failure(http.StatusForbidden, "%s", s.Error)
	case s.Type == "in", s.Verdict == "unchanged", s.Same:
		return nil
	case s.Verdict == "replaced":
		return failure(http.StatusConflict, "the transform %q would change the message a second time", s.Transform)
	case s.Verdict == "pending":
		return failure(http.StatusConflict, "the transform %q on ingest may change the message a second time. The "+
			"stream's server has not tried it, because it is busy or has an older release. Try again, or upgrade "+
			"that server", s.Transform)
	}
	return failure(http.StatusConflict, "the transform %q has %s the message in a trial: %s",
		s.Transform, strings.Replace(s.Verdict, "failed", "failed on", 1), cmp.Or(s.Error, "it gives no reason"))
}

func (s *traceStep) checkArrival(subject, stream string) error {
	switch {
	case s.Stream == "":
		return failure(http.StatusConflict, "a message on %q does not reach stream %s. The stream may have got it from "+
			"a source or under another subject, or may be unavailable", subject, stream)
	case s.Error != "":
		return failure(http.StatusConflict, "stream %s would refuse it: %s", stream, s.Error)
	case s.Subject != subject:
		return failure(http.StatusConflict, "stream %s would store it under another subject", stream)
	}
	return nil
}
