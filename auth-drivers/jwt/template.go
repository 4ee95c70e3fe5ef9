package jwt

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/sdk/auth"
)

// maxExpansion is how many subjects the tags of a user may expand one permission list to.
const maxExpansion = 4096

var errExpansion = fmt.Errorf("the template expands to more than %d subjects", maxExpansion)

// placeholder matches a function call in a permission template.
var placeholder = regexp.MustCompile(`\{\{[^}]+\}\}`)

// templateValues supplies the values of the template functions for one user.
type templateValues struct {
	user    *jwt.UserClaims
	account *auth.Account
}

// fill expands both lists of a permission. An allow list that expands to nothing allows nothing.
func (v *templateValues) fill(p *jwt.Permission) error {
	allow, err := v.expandList(p.Allow, false)
	if err != nil {
		return err
	}
	deny, err := v.expandList(p.Deny, true)
	if err != nil {
		return err
	}
	if len(p.Allow) > 0 && len(allow) == 0 {
		deny = append(deny, ">")
	}
	p.Allow, p.Deny = allow, deny
	return nil
}

// expandList returns a copy of a list with its placeholders expanded. If the list has any, each resulting entry must
// be a plain subject without a queue group, as in nats-server. Other entries are left out of an allow list and are an
// error in a deny list, so that neither grants more than was written.
func (v *templateValues) expandList(entries []string, deny bool) ([]string, error) {
	if !slices.ContainsFunc(entries, placeholder.MatchString) {
		return slices.Clone(entries), nil
	}
	var list []string
	for _, entry := range entries {
		subjects, err := v.expandEntry(entry, maxExpansion-len(list))
		if err != nil {
			return nil, err
		}
		for _, name := range subjects {
			if auth.ValidatePublish(name) == nil && !strings.ContainsFunc(name, unicode.IsSpace) {
				list = append(list, name)
			} else if deny {
				return nil, fmt.Errorf("the denied subject %q of the template expands to the invalid subject %q",
					entry, name)
			}
		}
	}
	return list, nil
}

// undefined is the value of a tag that is not set. It makes the subject invalid.
const undefined = " "

// expandEntry returns an entry for each combination of the values of its placeholders; room bounds how many its tags
// may produce. Placeholders with the same text take the same value: {{tag(t)}}.{{tag(t)}} never mixes two tags.
func (v *templateValues) expandEntry(entry string, room int) ([]string, error) {
	subjects := []string{entry}
	for _, text := range placeholder.FindAllString(entry, -1) {
		values, isTag, err := v.call(strings.TrimSpace(text[len("{{") : len(text)-len("}}")]))
		if err != nil {
			return nil, err
		}
		if len(values) == 0 {
			values = []string{undefined}
		}
		if isTag && len(values) > room/len(subjects) {
			return nil, errExpansion
		}
		next := make([]string, 0, len(subjects)*len(values))
		for _, name := range subjects {
			for _, value := range values {
				if len(name)+strings.Count(name, text)*len(value) > maxExpandedLength {
					return nil, fmt.Errorf("the template %q expands to more than %d bytes", entry, maxExpandedLength)
				}
				next = append(next, strings.ReplaceAll(name, text, value))
			}
		}
		subjects = next
	}
	return subjects, nil
}

// maxExpandedLength bounds one expanded entry. Values may hold later placeholders, which would let it grow
// exponentially.
const maxExpandedLength = 16 << 10

// call returns the values of a template function.
func (v *templateValues) call(function string) (values []string, isTag bool, err error) {
	name, argument, _ := strings.Cut(function, "(")
	key, closed := strings.CutSuffix(argument, ")")
	switch lower := strings.ToLower(name); {
	case !closed:
	case name == "tag":
		return tagValues(v.user.Tags, key), true, nil
	case name == "account-tag":
		return tagValues(v.account.Tags, key), true, nil
	case lower == "tag", lower == "account-tag":
		return nil, true, nil // nats-server accepts these spellings but finds no tags by them
	case key != "":
	case lower == "name":
		return []string{v.user.Name}, false, nil
	case lower == "subject":
		return []string{v.user.Subject}, false, nil
	case lower == "account-name":
		return []string{v.account.Label}, false, nil
	case lower == "account-subject":
		return []string{v.user.IssuerAccount}, false, nil
	}
	return nil, false, fmt.Errorf("unknown function %q in the template", function)
}

// tagValues returns the values of the tags "key:value".
func tagValues(tags []string, key string) []string {
	var values []string
	prefix := strings.ToLower(key) + ":"
	for _, tag := range tags {
		if value, ok := strings.CutPrefix(tag, prefix); ok {
			values = append(values, value)
		}
	}
	return values
}
