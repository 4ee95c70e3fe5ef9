package auth

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Right lets a user work with one stream, consumer or bucket, without a list of the subjects that this takes.
type Right struct {
	Kind RightKind
	// Name is that of a stream or a bucket, or "*" for all of its kind. "STREAM/CONSUMER" names one durable consumer.
	// The server replaces {{user()}} with the [SubjectToken] of the user's name.
	Name   string
	Access Access
}

// RightKind says what a right names.
type RightKind string

// The kinds, which have the names of their blocks in the configuration.
const (
	Streams RightKind = "streams"
	KV      RightKind = "kv"
	Objects RightKind = "objects"
)

// RightKinds returns all kinds.
func RightKinds() []RightKind { return []RightKind{Streams, KV, Objects} }

// Access says what a right allows.
type Access string

// The kinds of access. Each includes Read, unless the right names one consumer.
const (
	// Read allows gets, and consumers of the user's own that are not durable.
	Read Access = "read"
	// Consume allows all work with the consumers of a stream, or with the one that the right names.
	Consume Access = "consume"
	// Write allows putting, deleting and purging the keys or objects of a bucket.
	Write Access = "write"
)

// String returns the right as the configuration has it.
func (r Right) String() string { return fmt.Sprintf("%s { %q: %s }", r.Kind, r.Name, r.Access) }

// Validate returns an error that names the right, if it is not valid.
func (r Right) Validate() error {
	return r.validateAs(strings.ReplaceAll(r.Name, userPlaceholder, "x"))
}

// driverPlaceholder matches a placeholder with or without an argument, such as {{claim(site)}}.
var driverPlaceholder = regexp.MustCompile(`\{\{(user\(\)|\w+\([^{}()]+\))\}\}`)

// validateTemplate is Validate for a right whose driver replaces further placeholders.
func (r Right) validateTemplate() error {
	return r.validateAs(driverPlaceholder.ReplaceAllLiteralString(r.Name, "x"))
}

// validateAs checks the right with a name that has no placeholders left.
func (r Right) validateAs(name string) error {
	if !slices.Contains(RightKinds(), r.Kind) {
		return fmt.Errorf("a right has the unknown kind %.100q: write streams, kv or objects", r.Kind)
	}
	if err := r.check(name); err != nil {
		return fmt.Errorf("%s %.300q: %w", r.Kind, r.Name, err)
	}
	return nil
}

func (r Right) check(name string) error {
	beyondRead := Write
	if r.Kind == Streams {
		beyondRead = Consume
	}
	object, consumer, namesConsumer := strings.Cut(name, "/")
	switch {
	case r.Kind == Streams && r.Access == Write:
		return errors.New("the right must be read or consume; to store messages, list the subjects in publish")
	case r.Access != Read && r.Access != beyondRead:
		return fmt.Errorf("the right must be read or %s, not %.100q", beyondRead, r.Access)
	case !namesConsumer:
		return checkRightName(object)
	case r.Kind != Streams:
		return errors.New("a right names a whole bucket, and no key or object")
	case r.Access != Consume:
		return errors.New("the right to one consumer must be consume")
	case consumer == "*":
		return errors.New(`leave out "/*": consume on a stream covers all its consumers`)
	}
	return errors.Join(checkRightName(object), checkRightName(consumer))
}

func checkRightName(name string) error {
	isUnfit := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	switch {
	case name == "*":
		return nil
	case name == "":
		return errors.New("a name cannot be empty")
	case strings.Contains(name, "{{"), strings.Contains(name, "}}"):
		return errors.New("unknown placeholder, expected " + userPlaceholder)
	case strings.ContainsAny(name, "*>"):
		return errors.New(`the only wildcard is "*" as the whole name`)
	case strings.ContainsAny(name, `./\`), strings.ContainsFunc(name, isUnfit), !utf8.ValidString(name):
		return errors.New("a name cannot have a dot, a slash, a space or a control character, and must be UTF-8")
	}
	return nil
}

// ForUser returns the right with the user's name in place of {{user()}}.
func (r Right) ForUser(user string) (Right, error) {
	if user == "" && strings.Contains(r.Name, userPlaceholder) {
		return r, fmt.Errorf("%s %.300q: %s needs the user's name", r.Kind, r.Name, userPlaceholder)
	}
	r.Name = strings.ReplaceAll(r.Name, userPlaceholder, SubjectToken(user))
	return r, nil
}

// WithClosedLists returns permissions with the empty allow lists that Rights imply. They mean the same as p, and are
// safe for a reader that knows no rights.
func (p Permissions) WithClosedLists() Permissions {
	for _, s := range []*Subjects{&p.Publish, &p.Subscribe} {
		if p.Rights != nil && s.Allow == nil {
			s.Allow = []string{}
		}
	}
	return p
}
