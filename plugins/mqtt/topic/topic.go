package topic

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// MaxLength is the length in bytes of the longest topic, and of the longest subject that is made from one.
const MaxLength = 65535

// Errors of the conversions. All but ErrEncoding describe text that is well-formed as an MQTT string.
var (
	ErrEmpty     = errors.New("topic cannot be empty")
	ErrEncoding  = errors.New("invalid utf8 or null character in topic")
	ErrWildcard  = errors.New("wildcards not allowed in publish's topic")
	ErrMisplaced = errors.New("a wildcard must be a whole level, and # the last one")
	ErrCharacter = errors.New("character not supported for MQTT topics")
	ErrTooLong   = fmt.Errorf("the subject of the topic is longer than %d bytes", MaxLength)
	ErrReserved  = errors.New("filters below $MQTT/ are reserved")
	ErrShareName = errors.New("a shared subscription needs a name without wildcards or blanks, and a filter")
)

// escapedSpace stands for a space in a subject. No other topic yields a single "/" beside other characters of a token.
const escapedSpace = "/%20"

// special marks the bytes that are not copied unchanged and unchecked.
var special = func() (table [256]bool) {
	for _, c := range []byte("/.+# \t\n\r\f\x7f\x00") {
		table[c] = true
	}
	for c := utf8.RuneSelf; c < len(table); c++ {
		table[c] = true
	}
	return table
}()

// AppendSubject appends the subject of a topic name. On an error it returns dst unchanged.
func AppendSubject(dst, name []byte) ([]byte, error) { return convert(dst, name, false) }

// Subject returns the subject of a topic name.
func Subject(name string) (string, error) {
	subject, err := convert(nil, []byte(name), false)
	return string(subject), err
}

// FilterSubject returns the subject of a topic filter. See [Parent] for the second subject that a filter may need.
func FilterSubject(filter string) (string, error) {
	converted, err := convert(nil, []byte(filter), true)
	switch subject := string(converted); {
	case err != nil:
		return "", err
	case strings.HasPrefix(subject, ">.") || strings.Contains(subject, ".>."):
		return "", ErrMisplaced
	case strings.HasPrefix(subject, "$MQTT."):
		return "", ErrReserved
	default:
		return subject, nil
	}
}

func convert(dst, name []byte, wildcards bool) ([]byte, error) {
	if len(name) == 0 {
		return dst, ErrEmpty
	}
	out := dst
	level := 0 // the index at which the current level starts
	ascii := true
	for i, c := range name {
		switch {
		case !special[c]:
			out = append(out, c)
		case c == '/':
			if i == level {
				out = append(out, '/')
			}
			out = append(out, '.')
			level = i + 1
		case c == '.':
			out = append(out, '/', '/')
		case c == ' ':
			out = append(out, escapedSpace...)
		case c >= utf8.RuneSelf:
			out = append(out, c)
			ascii = false
		case c == 0:
			return dst, ErrEncoding
		case c != '+' && c != '#':
			return dst, ErrCharacter
		case !wildcards:
			return dst, ErrWildcard
		case i != level || i+1 < len(name) && name[i+1] != '/':
			return dst, ErrMisplaced
		case c == '+':
			out = append(out, '*')
		default:
			out = append(out, '>')
		}
	}
	if level == len(name) {
		out = append(out, '/')
	}
	switch {
	case !ascii && !utf8.Valid(name):
		return dst, ErrEncoding
	case len(out)-len(dst) > MaxLength:
		return dst, ErrTooLong
	}
	return out, nil
}

// AppendTopic appends the topic of a subject. ok is false, and dst is returned unchanged, if the result is no valid
// topic name: empty, too long, not UTF-8, or with a wildcard or a null character.
func AppendTopic(dst, subject []byte) (out []byte, ok bool) {
	out, ascii := dst, true
	for i := 0; i < len(subject); i++ {
		switch c := subject[i]; {
		case !special[c]:
			out = append(out, c)
		case c == '.':
			out = append(out, '/')
		case c == '/':
			if i+1 < len(subject) && subject[i+1] == '/' {
				out = append(out, '.')
				i++
			} else if bytes.HasPrefix(subject[i:], []byte(escapedSpace)) {
				out = append(out, ' ')
				i += len(escapedSpace) - 1
			}
		case c == '+' || c == '#' || c == 0:
			return dst, false
		default:
			out = append(out, c)
			ascii = ascii && c < utf8.RuneSelf
		}
	}
	if name := out[len(dst):]; len(name) == 0 || len(name) > MaxLength || !ascii && !utf8.Valid(name) {
		return dst, false
	}
	return out, true
}

// Name returns the topic of a subject, or "" if [AppendTopic] finds none.
func Name(subject string) string {
	name, _ := AppendTopic(nil, []byte(subject))
	return string(name)
}

// Parent returns the subject one level above a filter's trailing ">", which "#" matches too.
func Parent(filterSubject string) (parent string, ok bool) {
	return strings.CutSuffix(filterSubject, ".>")
}

// StartsWithWildcard reports whether the first level of a filter's subject is a wildcard.
func StartsWithWildcard(filterSubject string) bool {
	return filterSubject == ">" || filterSubject == "*" || strings.HasPrefix(filterSubject, "*.")
}

// Hides reports whether a filter must skip a subject that it matches: a leading wildcard does not match "$" topics.
func Hides(filterSubject, subject string) bool {
	return strings.HasPrefix(subject, "$") && StartsWithWildcard(filterSubject)
}

// CutShare splits "$share/NAME/FILTER". Any other filter is returned as it is, with an empty name.
func CutShare(filter string) (name, rest string, err error) {
	shared, ok := strings.CutPrefix(filter, "$share/")
	if !ok {
		return "", filter, nil
	}
	name, rest, _ = strings.Cut(shared, "/")
	if name == "" || rest == "" || strings.ContainsAny(name, "+# \t\n\r\f\x7f\x00") {
		return "", "", ErrShareName
	}
	return name, rest, nil
}
