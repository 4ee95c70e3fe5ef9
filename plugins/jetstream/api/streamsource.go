package api

import (
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// apiPrefix begins the subjects of the API.
const apiPrefix = "$JS.API"

// completeMirror validates a mirror, and enables direct gets if its origin has them.
func (c *StreamConfig) completeMirror(r *StreamRules) error {
	m := c.Mirror
	if m == nil {
		return nil
	}
	switch {
	case c.FirstSeq > 0:
		return ErrMirrorWithFirstSeq
	case len(c.Subjects) > 0:
		return ErrMirrorWithSubjects
	case len(c.Sources) > 0:
		return ErrMirrorWithSources
	case c.AllowCounter:
		return ErrMirrorWithCounters
	case c.AllowAtomic:
		return ErrMirrorWithAtomicPublish
	case c.AllowBatched:
		return ErrMirrorWithBatchPublish
	case c.AllowSchedules:
		return ErrMirrorWithMsgSchedules
	case c.MarkerTTL > 0:
		return invalid("subject delete markers forbidden on mirrors")
	case m.FilterSubject != "" && len(m.Transforms) > 0:
		return ErrMirrorMultipleFiltersNotAllowed
	case !m.consumerValid():
		return ErrMirrorDurableConsumerConfigInvalid
	}
	if err := m.checkTransforms(ErrMirrorInvalidSubjectFilter, ErrMirrorInvalidTransformDestination); err != nil {
		return err
	}
	if m.overlap(subject.Intersects[string, string]) {
		return ErrMirrorOverlappingSubjectFilters
	}
	if m.External != nil {
		return nil
	}
	if !ValidName(m.Name) {
		return ErrMirrorInvalidStreamName
	}
	return c.followOrigin(r)
}

// followOrigin applies the settings that depend on a mirror's origin, if that exists.
func (c *StreamConfig) followOrigin(r *StreamRules) error {
	origin := r.Stream(c.Mirror.Name)
	switch {
	case origin == nil:
		return nil
	case c.smallerThan(origin):
		return ErrMirrorMaxMessageSizeTooBig
	case r.Pedantic && c.MirrorDirect != origin.AllowDirect:
		return pedantic("origin stream has direct get set, mirror has it disabled")
	}
	c.MirrorDirect = origin.AllowDirect
	return nil
}

// smallerThan reports whether an origin accepts larger messages.
func (c *StreamConfig) smallerThan(origin *StreamConfig) bool {
	return c.MaxMsgSize > 0 && origin.MaxMsgSize > 0 && c.MaxMsgSize < origin.MaxMsgSize
}

func (c *StreamConfig) checkSources(r *StreamRules) error {
	if len(c.Sources) > 0 && c.AllowSchedules {
		return ErrSourceWithMsgSchedules
	}
	known, durables := make(map[string]bool), make(map[string]bool)
	for _, s := range c.Sources {
		if s == nil || !ValidName(s.Name) {
			return ErrSourceInvalidStreamName
		}
		switch key := s.key(); {
		case known[key]:
			return ErrSourceDuplicateDetected
		case !s.consumerValid():
			return ErrSourceDurableConsumerConfigInvalid
		default:
			known[key] = true
		}
		if s.Consumer != nil {
			durable := fmt.Sprintf("%s %s %s", s.prefix(), s.Name, s.Consumer.Name)
			if durables[durable] {
				return ErrSourceDurableConsumerDuplicateDetected
			}
			durables[durable] = true
		}
		if err := c.checkSource(s, r); err != nil {
			return err
		}
	}
	return nil
}

func (c *StreamConfig) checkSource(s *StreamSource, r *StreamRules) error {
	if s.FilterSubject != "" && len(s.Transforms) > 0 {
		return ErrSourceMultipleFiltersNotAllowed
	}
	if err := s.checkTransforms(ErrSourceInvalidSubjectFilter, ErrSourceInvalidTransformDestination); err != nil {
		return err
	}
	if s.overlap(subject.SubsetOf[string, string]) {
		return ErrSourceOverlappingSubjectFilters
	}
	if s.External == nil {
		if origin := r.Stream(s.Name); origin != nil && c.smallerThan(origin) {
			return ErrSourceMaxMessageSizeTooBig
		}
	}
	return nil
}

// prefix returns the API prefix of the origin.
func (s *StreamSource) prefix() string {
	if s.External == nil {
		return apiPrefix
	}
	return s.External.APIPrefix
}

// key is equal for two sources that would copy the same messages.
func (s *StreamSource) key() string {
	parts := []string{s.Name, s.prefix(), s.FilterSubject}
	if s.Consumer != nil {
		parts = append(parts, s.Consumer.Name)
	}
	for _, t := range s.Transforms {
		parts = append(parts, t.Source, t.Destination)
	}
	return strings.Join(parts, "\f")
}

// consumerValid reports whether a source's existing consumer, if any, has valid names, and the source has no start or
// filter of its own.
func (s *StreamSource) consumerValid() bool {
	c := s.Consumer
	return c == nil || ValidName(c.Name) && validLiteral(c.DeliverSubject) &&
		s.StartSeq == 0 && s.StartTime == nil && s.FilterSubject == ""
}

func (s *StreamSource) checkTransforms(source, destination *Error) error {
	for i := range s.Transforms {
		if err := s.Transforms[i].check(source, destination); err != nil {
			return err
		}
	}
	return nil
}

// overlap reports whether the sources of two transforms collide.
func (s *StreamSource) overlap(collide func(a, b string) bool) bool {
	var earlier subject.Tree[string]
	for i := range s.Transforms {
		from := s.Transforms[i].From()
		apart := func(other string) bool { return !collide(from, other) && !collide(other, from) }
		if !earlier.Intersecting(from, apart) {
			return true
		}
		earlier.Set(from, from)
	}
	return false
}

// CheckFilters checks that the filters of origins are valid subjects. Call it last: an existing stream's error takes
// precedence.
func (c *StreamConfig) CheckFilters() error {
	for _, s := range c.Origins() {
		if s.FilterSubject == "" || validSubject(s.FilterSubject) {
			continue
		}
		role := "source:"
		if s == c.Mirror {
			role = "mirror"
		}
		return ErrStreamCreate.With(fmt.Sprintf("subject filter '%s' for the %s invalid subject",
			s.FilterSubject, role))
	}
	return nil
}

// Origins returns the stream's mirror, or its sources.
func (c *StreamConfig) Origins() []*StreamSource {
	if c.Mirror != nil {
		return []*StreamSource{c.Mirror}
	}
	return c.Sources
}

// checkExternals checks the prefixes of external origins.
func (c *StreamConfig) checkExternals(r *StreamRules) error {
	var captured []string // by the origins of this account
	for _, s := range c.Origins() {
		if s.External == nil {
			if origin := r.Stream(s.Name); origin != nil {
				captured = append(captured, origin.Subjects...)
			}
		}
	}
	for _, s := range c.Origins() {
		if s.External == nil {
			continue
		}
		if err := s.External.check(captured); err != nil {
			return err
		}
	}
	return nil
}

func (e *External) check(captured []string) error {
	if e.DeliverPrefix != "" {
		if !validLiteral(e.DeliverPrefix) {
			return ErrStreamInvalidExternalDeliverySubject.With(e.DeliverPrefix)
		}
		for _, name := range captured {
			if subject.Intersects(name, e.DeliverPrefix+"."+name) {
				return ErrStreamExternalDeliveryPrefixOverlaps.With(e.DeliverPrefix, name)
			}
		}
	}
	if e.APIPrefix != "" {
		if !validLiteral(e.APIPrefix) {
			return invalid("stream external api prefix %q must be a valid subject without wildcards", e.APIPrefix)
		}
		if subject.Intersects(e.APIPrefix, apiPrefix) {
			return ErrStreamExternalAPIOverlap.With(e.APIPrefix, apiPrefix)
		}
	}
	return nil
}

// checkCycles refuses a stream whose messages would be copied back to it, or reach it by two paths.
func (c *StreamConfig) checkCycles(r *StreamRules) error {
	seen := make(map[string]bool)
	for waiting := []*StreamConfig{c}; len(waiting) > 0; {
		copying := waiting[0]
		waiting = waiting[1:]
		seen[copying.Name] = true
		for _, s := range copying.Origins() {
			switch {
			case s.External != nil:
			case !seen[s.Name]:
				if origin := r.Stream(s.Name); origin != nil {
					waiting = append(waiting, origin)
				}
			case copying.takes(s):
				return invalid("detected cycle")
			}
		}
	}
	return nil
}

// takes reports whether what is copied from an origin could have been captured by the stream itself.
func (c *StreamConfig) takes(s *StreamSource) bool {
	if s == c.Mirror || s.FilterSubject == "" || !validSubject(s.FilterSubject) {
		return true
	}
	for _, name := range c.Subjects {
		if subject.ValidSubscription(name) && subject.Intersects(name, s.FilterSubject) {
			return true
		}
	}
	return false
}
