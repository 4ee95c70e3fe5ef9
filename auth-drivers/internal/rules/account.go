package rules

import (
	"errors"
	"fmt"
	"strings"
)

// parseAccount returns nil for an account without a placeholder. One with a placeholder needs fixed text, or a user's
// own value could name any account.
func parseAccount(account, function string) (pattern, error) {
	if !strings.Contains(account, opening) {
		return nil, nil
	}
	parsed, err := parsePattern(account, function)
	if err != nil {
		return nil, err
	}
	const textPlaceholderText = 3
	if len(parsed) != textPlaceholderText || parsed[0].text+parsed[2].text == "" {
		return nil, errors.New(`it needs one placeholder and the fixed text of a template's pattern, such as "c-"`)
	}
	return parsed, nil
}

// expandAccount fills in the placeholder of an account, which must have exactly one value.
func (p pattern) expandAccount(user string, values func(name string) []string) (string, error) {
	accounts, err := p.expand(user, values, maxSubjects)
	if err != nil {
		return "", err
	}
	if len(accounts) > 1 {
		return "", fmt.Errorf("%s has %d values, but a connection has one account", p[1].text, len(accounts))
	}
	return accounts[0], nil
}
