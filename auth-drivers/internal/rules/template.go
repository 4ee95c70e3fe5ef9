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
	base  auth.Permissions
	lists [4][]pattern // in the order of subjectLists
	names []string     // the arguments of the placeholders
}

// pattern is one subject of a permission.
type pattern []segment

// segment is literal text or a placeholder.
type segment struct {
	text        string // as written
	placeholder bool
	name        string // the placeholder's argument; empty for {{user()}}
}

func subjectLists(p *auth.Permissions) [4]*[]string {
	return [4]*[]string{&p.Publish.Allow, &p.Publish.Deny, &p.Subscribe.Allow, &p.Subscribe.Deny}
}

// parseTemplate returns nil for permissions without placeholders.
func parseTemplate(p *auth.Permissions, function string) (*template, error) {
	if p == nil {
		return nil, nil
	}
	t, found := &template{base: *p}, false
	for i, list := range subjectLists(p) {
		for _, subject := range *list {
			parsed, err := parsePattern(subject, function)
			if err != nil {
				return nil, fmt.Errorf("subject %q: %w", subject, err)
			}
			t.lists[i] = append(t.lists[i], parsed)
			for _, s := range parsed {
				found = found || s.placeholder
				if s.name != "" {
					t.names = append(t.names, s.name)
				}
			}
		}
	}
	if !found {
		return nil, nil
	}
	return t, nil
}

func parsePattern(subject, function string) (pattern, error) {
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
		if len(parsed) > 0 && !strings.ContainsAny(literal, ". \t") {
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

// expand fills in the placeholders. One without a value is an error: dropping its subject would widen a deny list.
func (t *template) expand(user string, values func(name string) []string) (*auth.Permissions, error) {
	p := t.base
	for i, list := range subjectLists(&p) {
		if len(*list) == 0 {
			continue // nil allows everything, and an empty list nothing
		}
		*list = nil
		for _, pattern := range t.lists[i] {
			subjects, err := pattern.expand(user, values, maxSubjects-len(*list))
			if err != nil {
				return nil, err
			}
			*list = append(*list, subjects...)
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
				if s.placeholder {
					choice = auth.SubjectToken(choice)
				}
				longer = append(longer, prefix+choice)
			}
		}
		subjects = longer
	}
	return subjects, nil
}
