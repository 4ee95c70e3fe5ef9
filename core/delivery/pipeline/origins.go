package pipeline

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/origin"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/transform"
)

// otherSubjects are the subjects besides its own by which stages select a message. They are immutable.
//
// A stage runs once, and sees the message under the first subject that it selects. Users choose the subjects of copies,
// so origins come before the message's own subject. The operator chooses that of an import, so exported comes after it.
// The origins from a leaf node come last: they may add a stage, but must not change what one sees.
type otherSubjects struct {
	origins  [][]byte // see package origin
	verified int      // the index of the first that is not from a leaf node
	exported []byte   // the subject in the exporting account, or nil
}

// otherSubjectsOf returns nil unless m is a copy on its way to a receiver.
func (c *Chain) otherSubjectsOf(m *transform.Message) *otherSubjects {
	if c.IgnoresOrigins || c.Hook == transform.OnPublish || c.Hook == transform.OnIngest {
		return nil
	}
	origins, verified := origin.Verified(m.Subject, m.Header)
	if len(origins) == 0 {
		return nil
	}
	return &otherSubjects{origins: origins, verified: verified}
}

// SetExported gives the message that was added last the subject which it has in the account that exports it.
func (r *Run) SetExported(subject []byte) {
	item := &r.items[len(r.items)-1]
	var others otherSubjects
	if item.others != nil {
		others = *item.others
	}
	others.exported = subject
	item.others = &others
}

// otherSubject returns the subject under which a stage sees an item, or nil if that is its own or it does not see it.
func (c *Chain) otherSubject(s *Stage, item *Item) []byte {
	if item.others == nil {
		return nil
	}
	selects := func(subject []byte) bool { return s.Concerns(c.Account, c.Connection, subject) }
	// A stage would reject its own copies again. Their header is no proof, since a publisher can write it.
	if string(item.Subject) == s.RejectsTo && string(header.Get(item.Header, RejectedByHeader)) == s.Name {
		return nil
	}
	o := item.others
	if verified := firstSelected(o.origins[o.verified:], selects); verified != nil {
		return verified
	}
	switch {
	case selects(item.Subject):
		return nil
	case o.exported != nil && selects(o.exported):
		return o.exported
	}
	return firstSelected(o.origins[:o.verified], selects)
}

func firstSelected(subjects [][]byte, selects func([]byte) bool) []byte {
	if i := slices.IndexFunc(subjects, selects); i >= 0 {
		return subjects[i]
	}
	return nil
}

// presented returns an item's message as a stage sees it.
func (c *Chain) presented(s *Stage, item *Item) transform.Message {
	m := item.Message
	if subject := c.otherSubject(s, item); subject != nil {
		m.Subject = subject
	}
	return m
}

// keepOwnSubject undoes the new subject that a stage has given next, the output for an item which it saw under another
// subject. Later stages still select it by the new one.
func keepOwnSubject(item, next *Item) {
	others := *item.others
	others.origins = append(slices.Clip(others.origins), next.Subject)
	next.others = &others
	next.Subject = item.Subject
	next.Changed = next.Changed&^transform.Subject | item.Changed&transform.Subject
}
