package api

import (
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// everything is the subject that matches all others.
const everything = ">"

// completeSubjects checks the stream's subjects. A stream without subjects or origins gets its name as its subject.
func (c *StreamConfig) completeSubjects(*StreamRules) error {
	if len(c.Subjects) == 0 {
		c.Subjects = nil
		if c.Mirror == nil && len(c.Sources) == 0 {
			c.Subjects = []string{c.Name}
		}
		return nil
	}
	overlapping := firstOverlapping(c.Subjects)
	for i, name := range c.Subjects {
		if err := c.checkSubject(name); err != nil {
			return err
		}
		if i != overlapping {
			continue
		}
		for _, later := range c.Subjects[i+1:] {
			if subject.ValidSubscription(later) && subject.Intersects(name, later) {
				return invalid("subject %q overlaps with %q", name, later)
			}
		}
	}
	return nil
}

// firstOverlapping returns the index of the first subject that intersects a later one, or -1. Invalid ones are ignored.
func firstOverlapping(names []string) int {
	var later subject.Tree[struct{}]
	first := -1
	for i, name := range slices.Backward(names) {
		if !subject.ValidSubscription(name) {
			continue
		}
		if intersectsAny(&later, name) {
			first = i
		}
		later.Set(name, struct{}{})
	}
	return first
}

func intersectsAny(tree *subject.Tree[struct{}], name string) bool {
	return !tree.Intersecting(name, func(struct{}) bool { return false })
}

func (c *StreamConfig) checkSubject(name string) error {
	switch {
	case !validSubject(name):
		return invalid("invalid subject")
	case name == everything && !c.NoAck:
		return invalid("capturing all subjects requires no-ack to be true")
	case name == everything && c.Replicas != 1:
		return invalid("capturing all subjects requires replicas of 1")
	case c.NoAck:
		return nil
	}
	for row := range reserved.NoAck.Rows() {
		onlyEvents := row.Events != "" && subject.SubsetOf(name, row.Events)
		if subject.Intersects(name, row.Prefix+everything) && !onlyEvents {
			return invalid("subjects that overlap with %s api require no-ack to be true", row.API)
		}
	}
	return nil
}

// completeRepublish fills in the republish source, and checks that republished messages do not return to the stream.
func (c *StreamConfig) completeRepublish(r *StreamRules) error {
	p := c.Republish
	if p == nil {
		return nil
	}
	if p.Source == "" {
		if r.Pedantic {
			return pedantic("republish source can not be empty")
		}
		p.Source = everything
	}
	if t := c.SubjectTransform; t != nil && p.Source == everything && p.Destination == everything &&
		len(c.Subjects) == 1 && c.Subjects[0] == t.Source {
		if r.Pedantic {
			return pedantic("implicit republish based on subject transform")
		}
		p.Source, p.Destination = t.Destination, t.Destination
	}
	if p.Destination == "" {
		return nil
	}
	for _, name := range c.Subjects {
		if subject.ValidSubscription(p.Destination) && subject.Intersects(p.Destination, name) {
			return invalid("stream configuration for republish destination forms a cycle")
		}
	}
	if _, err := mapping.Compile(p.Source, p.Destination); err != nil {
		return invalid("stream configuration for republish with transform from '%s' to '%s' not valid",
			p.Source, p.Destination)
	}
	return nil
}

func (c *StreamConfig) checkTransform(*StreamRules) error {
	if c.SubjectTransform == nil {
		return nil
	}
	return c.SubjectTransform.check(ErrStreamTransformInvalidSource, ErrStreamTransformInvalidDestination)
}

// check validates a transform, and returns the given error for its source or its destination.
func (t *SubjectTransform) check(source, destination *Error) error {
	if t.Source != "" && !validSubject(t.Source) {
		return source.With(mapping.ErrInvalidSubject)
	}
	if _, err := t.Compile(); err != nil {
		return destination.With(err)
	}
	return nil
}

// Compile returns the compiled transform, or nil if it changes nothing. The error is from package mapping.
func (t *SubjectTransform) Compile() (*mapping.Transform, error) {
	if t == nil || t.Destination == "" {
		return nil, nil
	}
	return mapping.Compile(t.From(), t.Destination)
}

// From returns the pattern of the subjects that are renamed.
func (t *SubjectTransform) From() string {
	if t.Source == "" {
		return everything
	}
	return t.Source
}
