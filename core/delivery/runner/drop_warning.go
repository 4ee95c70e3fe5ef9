package runner

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/pipeline"
)

// dropWarning identifies the warning that a transform's drop has left a publisher waiting.
type dropWarning struct {
	transform string
	acksDrops bool
}

func dropWarningOf(s *pipeline.Stage) dropWarning { return dropWarning{s.Name, s.AcksDrops} }

// WarnedOfDrop reports whether the warning about a stage's drops has been logged. Each transform gets one.
func (r *Runner) WarnedOfDrop(s *pipeline.Stage) bool {
	_, warned := r.dropWarnings.Load(dropWarningOf(s))
	return warned
}

// WarnOfSilentDrop logs that a stage without on_drop: ack has left a stream's publisher waiting.
func (r *Runner) WarnOfSilentDrop(s *pipeline.Stage, account, stream string) {
	r.warnOfDrop(s, "Transform %q has dropped a message for stream %q in account %q, whose publisher gets no answer. "+
		"To answer it, set `on_drop: ack` (`--on-drop ack` in a deployment), or reject the message",
		s.Name, stream, account)
}

// WarnOfUnknownStream logs that a publish stage with on_drop: ack could not answer a request.
func (r *Runner) WarnOfUnknownStream(s *pipeline.Stage, account string, subject []byte) {
	r.warnOfDrop(s, "Transform %q has dropped a request on %.256q in account %q, which gets no answer: "+
		"this server knows no stream that would acknowledge it. "+
		"If it is for a stream, drop it on the hook ingest. Otherwise reject it", s.Name, subject, account)
}

func (r *Runner) warnOfDrop(s *pipeline.Stage, format string, args ...any) {
	_, warned := r.dropWarnings.LoadOrStore(dropWarningOf(s), nil)
	if !warned {
		r.log.Warnf(format, args...)
	}
}

// WarnedOfAnsweredPart reports whether WarnOfAnsweredPart has logged its warning about a stage.
func (r *Runner) WarnedOfAnsweredPart(s *pipeline.Stage) bool {
	_, warned := r.partWarnings.Load(s.Name)
	return warned
}

// WarnOfAnsweredPart logs, once for each transform, that a stream answers a part of a request to a service.
func (r *Runner) WarnOfAnsweredPart(s *pipeline.Stage, account string, subject []byte, stream string) {
	_, warned := r.partWarnings.LoadOrStore(s.Name, nil)
	if !warned {
		r.log.Warnf("Transform %q has split a request on %.256q in account %q, and stream %q answers a part of it. "+
			"If the request is for a service, its caller may take that acknowledgement for the reply. "+
			"Send the part with ctx.publish, or give it an empty reply subject", s.Name, subject, account, stream)
	}
}

// pruneDropWarnings forgets the transforms that are not among the stages.
func (r *Runner) pruneDropWarnings(stages []pipeline.Stage) {
	for warning := range r.dropWarnings.Range {
		if !slices.ContainsFunc(stages, func(s pipeline.Stage) bool { return dropWarningOf(&s) == warning }) {
			r.dropWarnings.Delete(warning)
		}
	}
	for name := range r.partWarnings.Range {
		if !slices.ContainsFunc(stages, func(s pipeline.Stage) bool { return s.Name == name }) {
			r.partWarnings.Delete(name)
		}
	}
}
