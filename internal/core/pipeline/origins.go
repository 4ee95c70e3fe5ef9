package pipeline

import (
	"slices"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/core/origin"
	"github.com/trellismq/trellis/sdk/transform"
)

// otherSubjects are the subjects besides its own by which stages select a message. They are immutable.
//
// A stage runs once, and sees the message under the first subject that it selects. Users choose the subjects of copies,
// so origins come before the message's own subject. The operator chooses that of an import, so exported comes after it.
type otherSubjects struct {
	origins  [][]byte // see package origin
	exported []byte   // the subject in the exporting account, or nil
}

// otherSubjectsOf returns nil unless m is a copy on its way to a receiver.
func (c *Chain) otherSubjectsOf(m *transform.Message) *otherSubjects {
	if c.IgnoresOrigins || c.Hook == transform.OnPublish || c.Hook == transform.OnIngest {
		return nil
	}
	origins := origin.Of(m.Subject, m.Header)
	if len(origins) == 0 {
		return nil
	}
	return &otherSubjects{origins: origins}
}

// SetExported gives the message that was added last the subject which it has in the account that exports it.
func (r *Run) SetExported(subject []byte) {
	item := &r.items[len(r.items)-1]
	others := otherSubjects{exported: subject}
	if item.others != nil {
		others.origins = item.others.origins
	}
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
	if i := slices.IndexFunc(item.others.origins, selects); i >= 0 {
		return item.others.origins[i]
	}
	if exported := item.others.exported; exported != nil && !selects(item.Subject) && selects(exported) {
		return exported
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
	origins := append(slices.Clip(item.others.origins), next.Subject)
	next.others = &otherSubjects{origins: origins, exported: item.others.exported}
	next.Subject = item.Subject
	next.Changed = next.Changed&^transform.Subject | item.Changed&transform.Subject
}
