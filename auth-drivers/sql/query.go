package sql

import (
	"encoding/json"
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

	clientIDParameter   = ":client_id"
	subjectParameter    = ":cert_subject"
	commonNameParameter = ":cert_common_name"
	altNamesParameter   = ":cert_alt_names"
)

var (
	// A login must have those of credentialParameters that the query uses. The others are NULL if it lacks them.
	credentialParameters  = []string{userParameter, passwordParameter, tokenParameter}
	certificateParameters = []string{subjectParameter, commonNameParameter, altNamesParameter}
	knownParameters       = slices.Concat(credentialParameters, []string{clientIDParameter}, certificateParameters)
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
	// roleWord matches the word user, with what makes it the name of a column if there is such a thing.
	roleWord  = regexp.MustCompile(`(?i)(\.\s*|\bas\s+)?\buser\b`)
	dollarTag = regexp.MustCompile(`^\$(?:[A-Za-z_]\w*)?\$`)
)

// parseQuery reads the query for logins.
func parseQuery(text string, d *dialect) (*query, error) {
	q, err := translate(text, d, knownParameters)
	if err != nil {
		return nil, err
	}
	if q.needsCertificate() && !slices.ContainsFunc(certificateParameters, q.has) {
		return nil, errors.New("it must contain :user, :token or a certificate's name, without quotes")
	}
	return q, nil
}

// translate replaces the named parameters outside of strings and comments by the dialect's placeholders.
func translate(text string, d *dialect, known []string) (*query, error) {
	var native strings.Builder
	var code strings.Builder // without strings, comments and parameters
	var names []string
	for text != "" {
		name := parameter.FindString(text)
		if name == "" {
			n, err := skip(text, d)
			if err != nil {
				return nil, err
			}
			native.WriteString(text[:n])
			if !d.opaque.MatchString(text[:n]) && text[0] != '$' {
				code.WriteString(text[:n])
			}
			text = text[n:]
			continue
		}
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("unknown parameter %s, expected one of %v", name, known)
		}
		names = append(names, name)
		text = text[len(name):]
		if d.dollars {
			fmt.Fprintf(&native, " $%d", len(names))
		} else {
			native.WriteString(" ?")
		}
	}
	if d.reservesUser && hasRoleWord(code.String()) {
		return nil, errors.New(`user without quotes is the database role, which is the same for all clients: ` +
			`write "user" or TABLE.user for the column, or current_user for the role`)
	}
	return &query{text: native.String(), parameters: names}, nil
}

func hasRoleWord(code string) bool {
	return slices.ContainsFunc(roleWord.FindAllStringSubmatch(code, -1), func(m []string) bool { return m[1] == "" })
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

// arguments returns the values of the placeholders. It reports false if the attempt lacks a credential.
func (q *query) arguments(attempt *auth.Attempt) ([]any, bool) {
	if q.needsCertificate() && backend.Certificate(attempt) == nil {
		return nil, false
	}
	values := make([]any, len(q.parameters))
	for i, name := range q.parameters {
		switch value := valueOf(name, attempt); {
		case !backend.IsText(value), value == "" && slices.Contains(credentialParameters, name):
			return nil, false
		case value != "":
			values[i] = value
		}
	}
	return values, true
}

func valueOf(parameter string, attempt *auth.Attempt) string {
	switch parameter {
	case userParameter:
		return attempt.User
	case passwordParameter:
		return attempt.Password
	case tokenParameter:
		return attempt.Token
	case clientIDParameter:
		return attempt.ClientID()
	}
	names := backend.Certificate(attempt)
	switch {
	case names == nil:
		return ""
	case parameter == subjectParameter:
		return names.Subject
	case parameter == commonNameParameter:
		return names.CommonName
	}
	list, _ := json.Marshal(append(names.DNS, slices.Concat(names.Emails, names.URIs)...)) // strings cannot fail
	return string(list)
}

// needsCertificate reports whether only a certificate can say who the client is.
func (q *query) needsCertificate() bool { return !q.has(userParameter) && !q.has(tokenParameter) }

func (q *query) has(parameter string) bool { return slices.Contains(q.parameters, parameter) }
