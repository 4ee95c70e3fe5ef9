package transforms

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/protocol"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// Errors for output that a transformer may not produce. The text of the first four is also sent to the publisher.
var (
	errInvalidSubject = errors.New("invalid subject")
	errInvalidHeader  = errors.New("invalid header")
	errInvalidResult  = errors.New("invalid result")
	errPublication    = errors.New("invalid publication")
	errSubject        = errors.New("emitted a subject outside its emit list")
	errReserved       = errors.New("emitted a reserved subject")
)

// expansionError is transform.ErrExpansion with the limits. Its text is also sent to the publisher.
type expansionError struct{ declared int }

func (e expansionError) Unwrap() error { return transform.ErrExpansion }

func (e expansionError) Error() string {
	return fmt.Sprintf("%v of %d; %s", transform.ErrExpansion, e.declared, rejection.PartsLimit(transform.MaxExpansion))
}

// checkOutput validates every message that the transformer produced, for all hooks and runtimes. An input message with
// invalid output is quarantined and its answer voided. The error is that of the first such message.
func (s *stage) checkOutput(batch *transform.Batch, answer *transform.Answer) error {
	var first error
	var r transform.Result
	var valid validParts
	for i := range answer.Answered() {
		for j := range answer.Alternatives(i) {
			answer.Read(i, j, &r)
			err := cmp.Or(s.checkResult(&r, &valid), s.checkBypass(batch.Hook, &batch.Messages[i], &r))
			if err == nil && s.laterMasks != nil {
				err = s.checkUnforeseenRename(&batch.Messages[i], &r)
			}
			if err == nil && answer.Publishes() {
				err = s.checkPublications(&r)
			}
			if err != nil {
				pipeline.Fail(answer, i, publicCause(err))
				s.quarantine(batch, &batch.Messages[i], err)
				first = cmp.Or(first, err)
				break
			}
		}
	}
	return first
}

// checkPublications validates the publications of a result. The pipeline applies the limits of size.
func (s *stage) checkPublications(r *transform.Result) error {
	publications := r.Publications()
	if len(publications) > 0 && s.description.Dependence != transform.OnMessage && s.MayPublish() {
		return fmt.Errorf("%w: the driver depends only on the %s", errPublication, s.description.Dependence)
	}
	var granted []string
	if s.Grants != nil {
		granted = s.Grants.Publish
	}
	for i := range publications {
		if err := hostservice.CheckPublication(granted, &publications[i]); err != nil {
			return fmt.Errorf("%w: %w", errPublication, err)
		}
	}
	return nil
}

// publicCause is the part of err that the publisher may see. It never quotes the output, which may belong to another
// account.
func publicCause(err error) rejection.Cause {
	if excess, ok := errors.AsType[expansionError](err); ok {
		return rejection.Refused.Because(fmt.Sprintf("%v: %v", errInvalidResult, excess))
	}
	for _, public := range []error{errInvalidSubject, errInvalidHeader, errInvalidResult, errPublication} {
		if errors.Is(err, public) {
			return rejection.Refused.Because(public.Error())
		}
	}
	if refusal, ok := errors.AsType[*budget.MemoryError](err); ok {
		return rejection.Unavailable.Because(refusal.Error())
	}
	switch {
	case errors.Is(err, errSubject):
		const remedy = ": the option emit of the transform does not cover the subject that it produced; " +
			"add that to emit"
		return rejection.Refused.Because(errInvalidSubject.Error() + remedy)
	case errors.Is(err, errSkipsMask):
		return rejection.Refused.Because(errInvalidSubject.Error() + ": " + errSkipsMask.Error())
	case errors.Is(err, errReserved):
		return rejection.Refused.Because(errInvalidSubject.Error())
	case errors.Is(err, transform.ErrUnavailable):
		return rejection.Unavailable.Because("plugin is not running")
	case errors.Is(err, context.DeadlineExceeded):
		return pipeline.TimedOut
	case host.IsOutage(err):
		return rejection.Unavailable.Because("internal error")
	}
	return rejection.Refused.Because("internal error")
}

// validParts are the last subject and header of an answer that have passed their checks. Consecutive outputs often
// repeat them, and a comparison is cheaper than a check.
type validParts struct{ subject, header []byte }

func (s *stage) checkResult(r *transform.Result, valid *validParts) error {
	for n := range r.Messages {
		var m transform.Message
		changes := r.Alter(n, &m)
		knownSubject := len(m.Subject) > 0 && bytes.Equal(m.Subject, valid.subject)
		if changes&transform.Subject != 0 && !knownSubject {
			if err := s.checkSubject(m.Subject); err != nil {
				return err
			}
			if err := s.checkEmit(m.Subject); err != nil {
				return err
			}
			valid.subject = m.Subject
		}
		if changes&transform.Reply != 0 && len(m.Reply) > 0 {
			if err := s.checkSubject(m.Reply); err != nil {
				return fmt.Errorf("reply: %w", err)
			}
		}
		if len(m.Header) == 0 || bytes.Equal(m.Header, valid.header) {
			continue
		}
		if !protocol.ValidHeader(m.Header) {
			return fmt.Errorf(`%w: want "NATS/1.0", "name: value" lines and an empty line, each ended by CRLF`,
				errInvalidHeader)
		}
		valid.header = m.Header
	}
	return nil
}

// checkSubject validates a subject or a reply subject.
func (s *stage) checkSubject(name []byte) error {
	switch {
	case len(name) > s.maxSubject:
		return fmt.Errorf("%w %.100q: %d bytes exceed max_control_line", errInvalidSubject, name, len(name))
	case !isPrintable(name):
		return fmt.Errorf("%w %.100q: has a blank, a control character or invalid UTF-8", errInvalidSubject, name)
	case !subject.ValidPublish(name):
		return fmt.Errorf("%w %.100q: has an empty token or a wildcard", errInvalidSubject, name)
	case reserved.NoEmit.Covers(name):
		return errReserved
	}
	return nil
}

// isPrintable reports whether name is valid UTF-8 without blanks and ASCII control characters.
func isPrintable(name []byte) bool {
	var seen byte
	for _, c := range name {
		if c <= ' ' || c == 0x7f {
			return false
		}
		seen |= c
	}
	return seen < utf8.RuneSelf || utf8.Valid(name)
}

// checkEmit checks a subject against the transform's emit list.
func (s *stage) checkEmit(name []byte) error {
	emits, list := s.config.Emit, "emit"
	if len(emits) == 0 {
		emits = s.config.Subjects
		list = "subjects"
	}
	if !matchesAny(emits, name) {
		return fmt.Errorf("%w: %s is missing from its list %q", errSubject, name, list)
	}
	return nil
}
