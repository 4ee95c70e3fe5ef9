package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// The placeholders of a topic filter.
const (
	userPlaceholder     = "{{user()}}"
	clientIDPlaceholder = "{{client_id()}}"
)

// TopicSubjects translates an MQTT topic filter into the subjects that it covers. "cars/+/trip" gives "cars.*.trip",
// and "cars/#" gives both "cars.>" and "cars". It replaces no placeholders; see [Permissions.ResolveTopics].
func TopicSubjects(filter string) ([]string, error) {
	switch {
	case filter == "":
		return nil, errors.New("a topic filter cannot be empty")
	case !isTopicText(filter):
		return nil, errors.New("a topic filter must be UTF-8, without control characters or unusual spaces")
	case strings.HasPrefix(filter, "$share/"):
		return nil, errors.New("leave out $share/NAME/: the permission for a filter covers shared subscriptions")
	}
	tokens := strings.Split(filter, "/")
	for i, level := range tokens {
		switch {
		case level == "":
			tokens[i] = "/"
		case level == "+":
			tokens[i] = "*"
		case level == "#" && i == len(tokens)-1:
			tokens[i] = ">"
		case strings.ContainsAny(level, "+#"):
			return nil, errors.New("a wildcard must be a whole level, and # the last one")
		case hasSubjectWildcard(level):
			return nil, errors.New(`a topic filter has the wildcards + and #, as in "a/+/b/#", and not * or >`)
		default:
			tokens[i] = levelToken(level)
		}
	}
	subject := strings.Join(tokens, ".")
	if parent, found := strings.CutSuffix(subject, ".>"); found {
		return []string{subject, parent}, nil
	}
	return []string{subject}, nil
}

// levelToken returns the subject token of a literal level.
func levelToken(level string) string {
	return strings.ReplaceAll(strings.ReplaceAll(level, ".", "//"), " ", "/%20")
}

// hasSubjectWildcard reports whether a level would become a wildcard, or is a subject such as "a.>" by mistake.
func hasSubjectWildcard(level string) bool {
	parts := strings.Split(level, ".")
	return slices.Contains(parts, "*") || slices.Contains(parts, ">")
}

// isTopicText refuses every space but the ASCII one, because a subscribe permission would read a queue group after it.
func isTopicText(text string) bool {
	unfit := func(r rune) bool { return unicode.IsControl(r) || r != ' ' && unicode.IsSpace(r) }
	return utf8.ValidString(text) && !strings.ContainsFunc(text, unfit)
}

// CheckTopicLevel returns an error unless a name can stand for exactly one level of a topic filter. isFirst says that
// the filter begins with the name, which then must not select subjects such as $JS.API or _INBOX.
func CheckTopicLevel(name string, isFirst bool) error {
	switch {
	case name == "":
		return errors.New("it is empty")
	case strings.Contains(name, "/"):
		return fmt.Errorf("%.100q would be several levels", name)
	case strings.ContainsAny(name, "+#"), hasSubjectWildcard(name):
		return fmt.Errorf("%.100q would be a wildcard", name)
	case !isTopicText(name):
		return fmt.Errorf("%.100q has a control character or an unusual space", name)
	case isFirst && (name[0] == '$' || name[0] == '_'):
		return fmt.Errorf("%.100q cannot be the first level, where $ and _ are reserved", name)
	}
	return nil
}

// ResolveTopics returns the permissions of one connection, in which subjects have replaced the topic filters. clientID
// is empty unless the client uses MQTT. The server calls it at each login, and refuses the login after an error.
//
// In the result, Allow is nil only if it allows everything. p may be nil, and is returned if nothing changes.
func (p *Permissions) ResolveTopics(user, clientID string) (*Permissions, error) {
	if p == nil || p.Publish.isResolved() && p.Subscribe.isResolved() {
		return p, nil
	}
	names := map[string]string{userPlaceholder: user, clientIDPlaceholder: clientID}
	resolved := *p
	for _, s := range []*Subjects{&resolved.Publish, &resolved.Subscribe} {
		allow, err := appendTopics(s.allowList(), s.AllowTopics, names)
		if err != nil {
			return nil, err
		}
		deny, err := appendTopics(s.Deny, s.DenyTopics, names)
		if err != nil {
			return nil, err
		}
		wildcards := slices.Clip(s.TopicWildcards)
		for _, entry := range allow[len(s.Allow):] {
			first, _, _ := strings.Cut(entry, ".")
			if (first == "*" || first == ">") && !slices.Contains(s.Allow, entry) {
				wildcards = append(wildcards, entry)
			}
		}
		*s = Subjects{Allow: allow, Deny: deny, Authorize: s.Authorize, TopicWildcards: wildcards}
	}
	return &resolved, nil
}

func (s Subjects) isResolved() bool {
	return s.AllowTopics == nil && s.DenyTopics == nil && (s.Allow != nil || s.Authorize == nil)
}

// appendTopics returns a list with the subjects of filters added. names has the value of each placeholder.
func appendTopics(list, filters []string, names map[string]string) ([]string, error) {
	list = slices.Clip(list) // other connections share its array
	for _, filter := range filters {
		var subjects []string
		filled, err := fillTopic(filter, names)
		if err == nil {
			subjects, err = TopicSubjects(filled)
		}
		if err != nil {
			return nil, fmt.Errorf("topic %q: %w", filter, err)
		}
		list = append(list, subjects...)
	}
	return list, nil
}

func fillTopic(filter string, names map[string]string) (string, error) {
	levels := strings.Split(filter, "/")
	for i, level := range levels {
		before, rest, found := strings.Cut(level, "{{")
		if !found {
			continue
		}
		call, after, closed := strings.Cut(rest, "}}")
		placeholder := "{{" + call + "}}"
		name, known := names[placeholder]
		switch {
		case !closed || !known:
			return "", fmt.Errorf("unknown placeholder, expected %s or %s", userPlaceholder, clientIDPlaceholder)
		case strings.Contains(after, "{{"): // "a-b" and "c" would give the same level as "a" and "b-c"
			return "", errors.New("a level can contain only one placeholder")
		case name == "" && placeholder == clientIDPlaceholder:
			return "", fmt.Errorf("%s is empty: only MQTT clients have a client ID", placeholder)
		}
		if err := CheckTopicLevel(name, i == 0 && before == ""); err != nil {
			return "", fmt.Errorf("%s: %w", placeholder, err)
		}
		levels[i] = before + name + after
	}
	return strings.Join(levels, "/"), nil
}

// validateTopic checks one entry of AllowTopics or DenyTopics.
func validateTopic(filter string) error {
	_, err := appendTopics(nil, []string{filter}, map[string]string{userPlaceholder: "x", clientIDPlaceholder: "x"})
	return err
}

// validateTopicTemplate also accepts a placeholder with an argument, such as {{claim(site)}}, which a driver replaces.
func validateTopicTemplate(filter string) error {
	parts := strings.Split(filter, "{{")
	for i, part := range parts[1:] {
		call, after, closed := strings.Cut(part, ")}}")
		if closed && !strings.HasSuffix(call, "(") {
			parts[i+1] = "user()}}" + after
		}
	}
	if err := validateTopic(strings.Join(parts, "{{")); err != nil {
		return fmt.Errorf("topic %q: %w", filter, errors.Unwrap(err))
	}
	return nil
}
