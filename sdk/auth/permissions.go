package auth

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Permissions says what a connection may publish and subscribe.
type Permissions struct {
	Publish   Subjects
	Subscribe Subjects // entries may be "subject queue"
	// Responses, if set, lets the connection publish to the reply subjects of messages that it has received.
	Responses *Responses
	// Rights name streams, consumers and buckets. Unless it is nil, a side without an allow list allows nothing more.
	// With any right, the connection may also subscribe to inboxes of its own.
	Rights []Right `json:",omitempty"`
	// Holder is set by the server at the login of a user with rights.
	Holder Holder `json:",omitzero"`
}

// Holder has what the server needs to apply a user's rights.
type Holder struct {
	// ID is the same on all connections of the user. It marks the user's own consumers.
	ID string
	// Domain is the JetStream domain of the user's account, or "".
	Domain string
}

// Subjects is the permissions for one direction. If Allow, AllowTopics and Authorize are all nil, everything is
// allowed. Otherwise only what they list is, so an empty list allows nothing. Deny and DenyTopics win over them.
type Subjects struct {
	Allow []string
	Deny  []string
	// AllowTopics and DenyTopics hold MQTT topic filters, in which {{user()}} and {{client_id()}} stand for one level.
	// The server adds their subjects to Allow and Deny at the login.
	AllowTopics []string `json:",omitempty"`
	DenyTopics  []string `json:",omitempty"`
	// Authorize lists the subjects that an [Authorizer] decides, unless they are allowed or denied.
	Authorize []string `json:",omitempty"`
	// TopicWildcards is set by [Permissions.ResolveTopics]. It repeats the entries of Allow that stand for a topic
	// filter with a leading wildcard. As in MQTT, they cover no subject that begins with $.
	TopicWildcards []string `json:",omitempty"`
}

// Restricts reports whether only listed subjects are allowed.
func (s Subjects) Restricts() bool {
	return s.Allow != nil || s.AllowTopics != nil || s.Authorize != nil
}

// allowList returns Allow in the form that is safe for code that reads no other list.
func (s Subjects) allowList() []string {
	if s.Allow == nil && s.Restricts() {
		return []string{}
	}
	return s.Allow
}

// Responses is the dynamic permission to reply to requests (allow_responses).
type Responses struct {
	Max     int           // messages per reply subject; negative: no limit
	Expires time.Duration // since the request was delivered; negative: never
}

// SubjectError reports an invalid subject or queue group in a permission entry.
type SubjectError struct {
	Subject string // the entry, or its invalid part
	Queue   bool   // the invalid part is the queue group
}

// Error names the entry.
func (e *SubjectError) Error() string {
	if e.Queue {
		return fmt.Sprintf("queue %q is not a valid queue", e.Subject)
	}
	return fmt.Sprintf("subject %q is not a valid subject", e.Subject)
}

// Validate returns a *SubjectError for the first entry that is not a subject, or
// for subscriptions a subject and a queue group. It also checks the topic filters and the rights. A nil *Permissions
// is valid.
func (p *Permissions) Validate() error {
	if p == nil {
		return nil
	}
	for _, entry := range slices.Concat(p.Publish.Allow, p.Publish.Deny, p.Publish.Authorize) {
		if err := ValidatePublish(entry); err != nil {
			return err
		}
	}
	for _, entry := range slices.Concat(p.Subscribe.Allow, p.Subscribe.Deny, p.Subscribe.Authorize) {
		if err := ValidateSubscribe(entry); err != nil {
			return err
		}
	}
	for _, s := range []*Subjects{&p.Publish, &p.Subscribe} {
		for _, filter := range slices.Concat(s.AllowTopics, s.DenyTopics) {
			if err := validateTopic(filter); err != nil {
				return err
			}
		}
	}
	for _, right := range p.Rights {
		if err := right.Validate(); err != nil {
			return err
		}
	}
	return nil
}

// ValidatePublish checks one entry of a publish permission.
func ValidatePublish(entry string) error {
	if !validSubject(entry) {
		return &SubjectError{Subject: entry}
	}
	return nil
}

// ValidateSubscribe checks one entry of a subscribe permission: a subject,
// optionally followed by white space and a queue group.
func ValidateSubscribe(entry string) error {
	parts := strings.Fields(entry)
	switch {
	case len(parts) < 1 || len(parts) > 2 || !validSubject(parts[0]):
		return &SubjectError{Subject: entry}
	case len(parts) == 2 && !validSubject(parts[1]):
		return &SubjectError{Subject: parts[1], Queue: true}
	}
	return nil
}

// validSubject reports whether subject is valid in the client protocol, wildcards allowed: tokens are separated by
// dots, none is empty or contains white space, and '>' can only be the last.
func validSubject(subject string) bool {
	if strings.ContainsAny(subject, " \t\n\r\f") {
		return false
	}
	for token := range strings.SplitSeq(strings.TrimSuffix(subject, ".>"), ".") {
		if token == "" || token == ">" && subject != ">" {
			return false
		}
	}
	return true
}
