package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
)

const (
	opening, closing = "{{", "}}"
	// maxSubjects limits the subjects that one list of a permission expands to.
	maxSubjects = 1024
)

// template is permissions with placeholders.
type template struct {
	base   auth.Permissions
	lists  [][]pattern // in the order of listsOf
	rights []pattern   // the names of base.Rights
	names  []string    // the arguments of the placeholders
}

// pattern is one subject of a permission.
type pattern []segment

// segment is literal text or a placeholder.
type segment struct {
	text        string // as written
	placeholder bool
	name        string // the placeholder's argument; empty for {{user()}}
	inTopic     bool
}

// entryList is one list of a permission, with the parser of its entries.
type entryList struct {
	entries *[]string
	kind    string
	parse   func(entry, function string) (pattern, error)
}

func listsOf(p *auth.Permissions) (lists []entryList) {
	for _, s := range []*auth.Subjects{&p.Publish, &p.Subscribe} {
		for _, subjects := range []*[]string{&s.Allow, &s.Deny, &s.Authorize} {
			lists = append(lists, entryList{subjects, "subject", parsePattern})
		}
		for _, topics := range []*[]string{&s.AllowTopics, &s.DenyTopics} {
			lists = append(lists, entryList{topics, "topic", parseTopic})
		}
	}
	return lists
}

// parseTemplate returns nil for permissions without placeholders.
func parseTemplate(p *auth.Permissions, function string) (*template, error) {
	if p == nil {
		return nil, nil
	}
	t, found := &template{base: *p}, false
	for i, list := range listsOf(p) {
		t.lists = append(t.lists, nil)
		for _, subject := range *list.entries {
			parsed, err := list.parse(subject, function)
			if err != nil {
				return nil, fmt.Errorf("%s %q: %w", list.kind, subject, err)
			}
			t.lists[i] = append(t.lists[i], parsed)
		}
	}
	for _, right := range p.Rights {
		parsed, err := parseWithSeparators(right.Name, function, "/")
		if err != nil {
			return nil, fmt.Errorf("%s %q: %w", right.Kind, right.Name, err)
		}
		t.rights = append(t.rights, parsed)
	}
	for _, parsed := range append(slices.Concat(t.lists...), t.rights...) {
		for _, s := range parsed {
			found = found || s.placeholder
			if s.name != "" {
				t.names = append(t.names, s.name)
			}
		}
	}
	if !found {
		return nil, nil
	}
	return t, nil
}

func parsePattern(subject, function string) (pattern, error) {
	return parseWithSeparators(subject, function, ". \t")
}

// parseWithSeparators reads a text whose tokens end at any of the separators.
func parseWithSeparators(subject, function, separators string) (pattern, error) {
	var parsed pattern
	for {
		literal, rest, found := strings.Cut(subject, opening)
		if strings.Contains(literal, closing) {
			return nil, fmt.Errorf("%s without %s", closing, opening)
		}
		if !found {
			return append(parsed, segment{text: literal}), nil
		}
		// With "{{a}}-{{b}}", the values "x-y" and "z" would give the same token as "x" and "y-z".
		if len(parsed) > 0 && !strings.ContainsAny(literal, separators) {
			return nil, errors.New("a token can contain only one placeholder")
		}
		call, rest, found := strings.Cut(rest, closing)
		if !found {
			return nil, fmt.Errorf("%s without %s", opening, closing)
		}
		s := segment{text: opening + call + closing, placeholder: true}
		if call != "user()" {
			name, opened := strings.CutPrefix(call, function+"(")
			name, closed := strings.CutSuffix(name, ")")
			if !opened || !closed || name == "" || strings.ContainsAny(name, "{}() \t") {
				return nil, fmt.Errorf("unknown placeholder %s, expected {{user()}} or {{%s(NAME)}}", s.text, function)
			}
			s.name = name
		}
		parsed, subject = append(parsed, segment{text: literal}, s), rest
	}
}

// parseTopic reads a topic filter, whose form its option has checked. {{user()}} and {{client_id()}} remain text: the
// server replaces them for each connection, so that a cached login holds no client's ID.
func parseTopic(filter, function string) (pattern, error) {
	var parsed pattern
	for _, part := range strings.SplitAfter(filter, closing) {
		if !strings.Contains(part, opening) || strings.HasSuffix(part, "()"+closing) {
			parsed = append(parsed, segment{text: part})
			continue
		}
		segments, err := parsePattern(part, function)
		if err != nil {
			return nil, err
		}
		for _, s := range segments {
			s.inTopic = true
			parsed = append(parsed, s)
		}
	}
	return parsed, nil
}

// expand fills in the placeholders. One without a value is an error: dropping its subject would widen a deny list.
func (t *template) expand(user string, values func(name string) []string) (*auth.Permissions, error) {
	p := t.base
	for i, list := range listsOf(&p) {
		if len(*list.entries) == 0 {
			continue // nil allows everything, and an empty list nothing
		}
		*list.entries = nil
		for _, pattern := range t.lists[i] {
			subjects, err := pattern.expand(user, values, maxSubjects-len(*list.entries))
			if err != nil {
				return nil, err
			}
			*list.entries = append(*list.entries, subjects...)
		}
	}
	if len(p.Rights) > 0 {
		p.Rights = nil
	}
	for i, right := range t.base.Rights {
		names, err := t.rights[i].expand(user, values, maxSubjects-len(p.Rights))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			p.Rights = append(p.Rights, auth.Right{Kind: right.Kind, Name: name, Access: right.Access})
		}
	}
	return &p, nil
}

// expand returns one subject for each combination of values, at most limit.
func (p pattern) expand(user string, values func(name string) []string, limit int) ([]string, error) {
	subjects := []string{""}
	for _, s := range p {
		choices := []string{s.text}
		if s.placeholder {
			choices = []string{user}
			if s.name != "" {
				choices = values(s.name)
			}
			if len(choices) == 0 || slices.Contains(choices, "") {
				return nil, fmt.Errorf("%s has no value, or an empty one", s.text)
			}
		}
		if len(subjects)*len(choices) > limit {
			return nil, fmt.Errorf("a permission expands to more than %d subjects", maxSubjects)
		}
		longer := make([]string, 0, len(subjects)*len(choices))
		for _, prefix := range subjects {
			for _, choice := range choices {
				text, err := s.encode(choice, prefix == "")
				if err != nil {
					return nil, fmt.Errorf("%s: %w", s.text, err)
				}
				longer = append(longer, prefix+text)
			}
		}
		subjects = longer
	}
	return subjects, nil
}

// encode returns the text that stands for one value of the segment. isFirst says that the entry begins with it.
func (s segment) encode(value string, isFirst bool) (string, error) {
	switch {
	case !s.placeholder:
		return value, nil
	case !s.inTopic:
		return auth.SubjectToken(value), nil
	case strings.ContainsAny(value, "{}"): // the server could take it for one of its own placeholders
		return "", fmt.Errorf("%.100q has a brace", value)
	}
	return value, auth.CheckTopicLevel(value, isFirst)
}
