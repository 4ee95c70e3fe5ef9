package interpolate

import (
	"errors"
	"fmt"
	"net/url"
	"strings"
)

// Errors of [Expand], besides those of its [Resolver].
var (
	ErrUnterminated = errors.New(`"${" has no closing brace: put the string in quotes, or write "$${" for the text`)
	ErrMalformed    = errors.New(`a reference must be ${NAME}, ${NAME:-default}, ${url:NAME} or ${file:PATH}, ` +
		`with braces inside only for a variable in PATH; write "$${" for the text`)
	ErrUnset = errors.New("is not set")
	ErrEmpty = errors.New("is empty")
)

// Resolver provides the texts that references stand for.
type Resolver interface {
	Variable(name string) (text string, found bool, err error)
	File(path string) (string, error)
}

// Contains reports whether [Expand] could change or refuse the text.
func Contains(text string) bool { return strings.Contains(text, "${") }

// IsReference reports whether a text that [Expand] accepts is one reference and nothing else.
func IsReference(text string) bool {
	inside, begins := strings.CutPrefix(text, "${")
	_, rest, closed := cutReference(inside)
	return begins && closed && rest == ""
}

// cutReference cuts the text that follows a "${" around the brace that closes it.
func cutReference(text string) (reference, rest string, closed bool) {
	depth := 1
	for i := range len(text) {
		switch {
		case strings.HasPrefix(text[i:], "${"):
			depth++
		case text[i] == '}':
			depth--
		}
		if depth == 0 {
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

// Expand returns the text with its references replaced.
func Expand(text string, resolver Resolver) (string, error) {
	var result strings.Builder
	for {
		before, rest, found := strings.Cut(text, "${")
		result.WriteString(before)
		if !found {
			return result.String(), nil
		}
		if strings.HasSuffix(before, "$") {
			result.WriteString("{")
			text = rest
			continue
		}
		reference, rest, closed := cutReference(rest)
		if !closed {
			return "", ErrUnterminated
		}
		value, err := resolve(reference, resolver)
		if err != nil {
			return "", err
		}
		result.WriteString(value)
		text = rest
	}
}

// resolve returns the text for what stands between the braces.
func resolve(reference string, resolver Resolver) (string, error) {
	if inner, ok := cutKind(reference, "url:"); ok {
		text, err := lookUp(inner, resolver)
		return strings.ReplaceAll(url.QueryEscape(text), "+", "%20"), err
	}
	return lookUp(reference, resolver)
}

func lookUp(reference string, resolver Resolver) (string, error) {
	written, isFile := cutKind(reference, "file:")
	if !isFile {
		return variable(reference, resolver)
	}
	path, err := expandPath(written, resolver)
	if err != nil {
		return "", err
	}
	return resolver.File(path)
}

// expandPath replaces the variables in the path of a file. It refuses an empty one, with which the path would name
// another file.
func expandPath(written string, resolver Resolver) (string, error) {
	var path strings.Builder
	for {
		before, rest, found := strings.Cut(written, "${")
		if strings.Contains(before, "{") || found && strings.HasSuffix(before, "$") {
			return "", ErrMalformed
		}
		path.WriteString(before)
		if !found {
			return path.String(), nil
		}
		reference, rest, _ := cutReference(rest) // it is closed, since the reference around it is
		text, err := variable(reference, resolver)
		if err == nil && text == "" {
			name, _, _ := strings.Cut(reference, ":-")
			err = fmt.Errorf("variable %s %w", name, ErrEmpty)
		}
		if err != nil {
			return "", fmt.Errorf("in the path of a file: %w", err)
		}
		path.WriteString(text)
		written = rest
	}
}

// variable returns the text for NAME or NAME:-default.
func variable(reference string, resolver Resolver) (string, error) {
	name, fallback, hasDefault := strings.Cut(reference, ":-")
	if !isName(name) || strings.Contains(fallback, "{") {
		return "", ErrMalformed
	}
	text, found, err := resolver.Variable(name)
	switch {
	case err != nil:
		return "", err
	case hasDefault && text == "":
		return fallback, nil
	case !found:
		return "", fmt.Errorf("variable %s %w, and its reference has no default", name, ErrUnset)
	}
	return text, nil
}

// cutKind removes a prefix such as "url:". In ${url:-x} there is none: url is a variable with a default.
func cutKind(reference, prefix string) (string, bool) {
	rest, found := strings.CutPrefix(reference, prefix)
	return rest, found && rest != "" && rest[0] != '-'
}

// isName allows no hyphen, so that the shell's ${NAME-default} is refused and not taken for a name.
func isName(text string) bool {
	const letters, digits = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ_", "0123456789"
	return text != "" && strings.Contains(letters, text[:1]) && strings.Trim(text, letters+digits) == ""
}
