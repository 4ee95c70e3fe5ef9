package sql

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/trellismq/trellis/auth-drivers/internal/backend"
	"github.com/trellismq/trellis/sdk/auth"
)

// The parameters of a query.
const (
	userParameter     = ":user"
	passwordParameter = ":password"
	tokenParameter    = ":token"
)

// query is a configured query in the database's own syntax.
type query struct {
	text       string
	parameters []string // one for each placeholder
}

var (
	// plain matches what must be skipped as a whole: a cast, the end of an array slice, or a word.
	plain     = regexp.MustCompile(`^(?:::|\d+:|\w[\w$]*)`)
	parameter = regexp.MustCompile(`^:[A-Za-z_]\w*`)
	dollarTag = regexp.MustCompile(`^\$(?:[A-Za-z_]\w*)?\$`)
)

// parseQuery replaces the named parameters outside of strings and comments by the dialect's placeholders.
func parseQuery(text string, d *dialect) (*query, error) {
	var native strings.Builder
	var names []string
	for text != "" {
		name := parameter.FindString(text)
		if name == "" {
			n, err := skip(text, d)
			if err != nil {
				return nil, err
			}
			native.WriteString(text[:n])
			text = text[n:]
			continue
		}
		if name != userParameter && name != passwordParameter && name != tokenParameter {
			return nil, fmt.Errorf("unknown parameter %s, expected :user, :password or :token", name)
		}
		names = append(names, name)
		text = text[len(name):]
		if d.dollars {
			fmt.Fprintf(&native, " $%d", len(names))
		} else {
			native.WriteString(" ?")
		}
	}
	if !slices.Contains(names, userParameter) && !slices.Contains(names, tokenParameter) {
		return nil, errors.New("it must contain :user or :token, without quotes")
	}
	return &query{text: native.String(), parameters: names}, nil
}

// skip returns the length of what text begins with, which is no named parameter.
func skip(text string, d *dialect) (int, error) {
	for _, form := range []*regexp.Regexp{d.opaque, plain} {
		if found := form.FindString(text); found != "" {
			return len(found), nil
		}
	}
	if tag := dollarTag.FindString(text); d.dollars && tag != "" {
		if end := strings.Index(text[len(tag):], tag); end >= 0 {
			return end + 2*len(tag), nil
		}
	}
	switch first := text[0]; {
	case first == '\'' || first == '"' || strings.HasPrefix(text, "/*"):
		return 0, errors.New("a quote or a comment is not closed")
	case first == '$' || first == '?' && !d.dollars:
		return 0, fmt.Errorf("write :user, :password or :token in place of %c", first)
	}
	return 1, nil
}

// arguments returns the values of the placeholders. It reports false if the attempt lacks one of them.
func (q *query) arguments(attempt *auth.Attempt) ([]any, bool) {
	values := make([]any, len(q.parameters))
	for i, name := range q.parameters {
		value := attempt.User
		switch name {
		case passwordParameter:
			value = attempt.Password
		case tokenParameter:
			value = attempt.Token
		}
		if value == "" || !backend.IsText(value) {
			return nil, false
		}
		values[i] = value
	}
	return values, true
}

func (q *query) has(parameter string) bool { return slices.Contains(q.parameters, parameter) }
