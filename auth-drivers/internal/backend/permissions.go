package backend

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/auth"
)

// userPlaceholder stands in a subject for the user's name as one token, as in the rules of ldap and oidc.
const userPlaceholder = "{{user()}}"

// encodedTwice matches the start of a JSON list or object, but not that of a placeholder.
var encodedTwice = regexp.MustCompile(`^(\[|\{\s*["}])`)

// parseSubjects refuses {}, which would permit everything, and is how PostgreSQL and Lua write an empty list.
func parseSubjects(field string, text []byte) (auth.Subjects, error) {
	if list := parseOneOrMany(text); list != nil {
		return auth.Subjects{Allow: list}, nil
	}
	var subjects auth.Subjects
	members, err := ReadMembers(text)
	if err != nil || len(members) == 0 {
		return subjects, fmt.Errorf("%s must be a JSON list or string, or an object with allow or deny: "+
			`[] permits none, and [">"] all`, field)
	}
	lists := map[string]*[]string{
		"allow": &subjects.Allow, "deny": &subjects.Deny, "authorize": &subjects.Authorize,
		"allow_topics": &subjects.AllowTopics, "deny_topics": &subjects.DenyTopics,
	}
	if err := members.Check(slices.Sorted(maps.Keys(lists))...); err != nil {
		return subjects, fmt.Errorf("%s: %w", field, err)
	}
	for _, name := range members.Names() {
		list := parseOneOrMany(members.Value(name))
		if list == nil {
			return subjects, fmt.Errorf("%s.%s must be a subject or a JSON list of subjects", field, name)
		}
		*lists[name] = list
	}
	if subjects.Allow == nil && subjects.Restricts() {
		subjects.Allow = []string{}
	}
	return subjects, nil
}

// parseList returns nil if text is not a list of strings.
func parseList(text []byte) []string {
	var list []string
	if !utf8.Valid(text) || json.Unmarshal(text, &list) != nil {
		return nil
	}
	return list
}

// parseOneOrMany also reads a single subject, but no list or object that was encoded twice: that would deny nothing.
func parseOneOrMany(text []byte) []string {
	var subject string
	if json.Unmarshal(text, &subject) != nil {
		return parseList(text)
	}
	if subject == "" || encodedTwice.MatchString(subject) {
		return nil
	}
	return []string{subject}
}

// addRights reads an object that gives each name a right. permissionsOf checks the names.
func (r *Record) addRights(kind auth.RightKind, text []byte) error {
	malformed := fmt.Errorf(`%s must be a JSON object such as {"NAME": "read"}, or {} for no rights`, kind)
	members, err := ReadMembers(text)
	if err != nil {
		return malformed
	}
	if err := members.Check(members.Names()...); err != nil {
		return fmt.Errorf("%s: %w", kind, err)
	}
	rights := []auth.Right{}
	for _, name := range members.Names() {
		right := auth.Right{Kind: kind, Name: name}
		if json.Unmarshal(members.Value(name), &right.Access) != nil {
			return malformed
		}
		rights = append(rights, right)
	}
	r.Rights = auth.AppendRights(r.Rights, rights)
	return nil
}

func parseResponses(text []byte) (*auth.Responses, error) {
	responses := &auth.Responses{Max: auth.DefaultMaxResponses, Expires: auth.DefaultResponseExpires}
	switch string(text) {
	case "true", "1": // SQLite and MySQL have no booleans
		return responses, nil
	case "false", "0":
		return nil, nil
	}
	members, err := ReadMembers(text)
	if err != nil {
		return nil, errors.New("allow_responses must be true, false, or an object with max or expires")
	}
	if err := members.Check("max", "expires"); err != nil {
		return nil, fmt.Errorf("allow_responses: %w", err)
	}
	for _, name := range members.Names() {
		if name == "max" {
			responses.Max, err = parseMaxResponses(members.Value(name))
		} else {
			responses.Expires, err = parseResponseExpiry(members.Value(name))
		}
		if err != nil {
			return nil, err
		}
	}
	return responses, nil
}

func parseMaxResponses(text []byte) (int, error) {
	var limit *int32
	if json.Unmarshal(text, &limit) != nil || limit == nil {
		return 0, errors.New("allow_responses.max must be an integer of 32 bits")
	}
	return cmp.Or(int(*limit), auth.DefaultMaxResponses), nil
}

func parseResponseExpiry(text []byte) (time.Duration, error) {
	var written string
	_ = json.Unmarshal(text, &written) // another type leaves it empty, which is no duration
	duration, err := time.ParseDuration(written)
	if err != nil {
		return 0, errors.New(`allow_responses.expires must be a duration, such as "1m"`)
	}
	return cmp.Or(duration, auth.DefaultResponseExpires), nil
}

// permissionsOf fills in the user's name. It returns nil if the record says nothing about permissions.
func (r *Record) permissionsOf(user string) (*auth.Permissions, error) {
	p := r.WithClosedLists()
	for i, right := range p.Rights {
		var err error
		p.Rights[i], err = right.ForUser(user)
		if err != nil {
			return nil, err
		}
	}
	if p.Responses != nil && p.Publish.Allow == nil {
		p.Publish.Allow = []string{} // as in the configuration
	}
	restricted := p.Publish.DenyTopics != nil || p.Subscribe.DenyTopics != nil // the server fills in topics
	for _, list := range [][]string{
		p.Publish.Allow, p.Publish.Deny, p.Publish.Authorize,
		p.Subscribe.Allow, p.Subscribe.Deny, p.Subscribe.Authorize,
	} {
		restricted = restricted || list != nil
		for i, subject := range list {
			filled, err := fillIn(subject, user)
			if err != nil {
				return nil, err
			}
			list[i] = filled
		}
	}
	if !restricted {
		return nil, nil
	}
	return &p, p.Validate()
}

// fillIn replaces the placeholder in a subject. It refuses any other, which would deny nothing or be shared by all.
func fillIn(subject, user string) (string, error) {
	if user == "" && strings.Contains(subject, userPlaceholder) {
		return "", errors.New(userPlaceholder + " needs the user's name")
	}
	filled := strings.ReplaceAll(subject, userPlaceholder, auth.SubjectToken(user))
	if _, rest, opened := strings.Cut(filled, "{{"); opened && strings.Contains(rest, "}}") {
		return "", fmt.Errorf("the subject %q has an unknown placeholder, expected %s", subject, userPlaceholder)
	}
	return filled, nil
}
