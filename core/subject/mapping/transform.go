package mapping

import (
	"bytes"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
)

// Transform rewrites subjects that its source pattern matches. It is immutable.
type Transform struct {
	source      string
	destination string
	from        source
	steps       []step
}

// Compile makes the transform of a source pattern to a destination. The error is
// ErrInvalidSubject or a *DestinationError.
func Compile(pattern, destination string) (*Transform, error) {
	from, err := parseSource(pattern)
	if err != nil {
		return nil, err
	}
	steps, err := parseDestination(from, destination)
	if err != nil {
		return nil, err
	}
	return &Transform{source: pattern, destination: destination, from: from, steps: steps}, nil
}

// CompileImport is Compile for the local subject of a stream import, where only
// wildcards may be asked for, and all have to be.
func CompileImport(pattern, destination string) (*Transform, error) {
	if !subject.ValidSubscription(destination) {
		return nil, ErrInvalidSubject
	}
	t, err := Compile(pattern, destination)
	if err != nil {
		return nil, err
	}
	tokens := strings.Split(destination, ".")
	used := make(map[int]bool)
	for i := range t.steps {
		switch s := &t.steps[i]; s.function {
		case literal:
		case wildcard:
			used[s.tokens[0]] = true
		default:
			return nil, faulty(tokens[i], ErrWildcardOnly)
		}
	}
	for _, position := range t.from.wildcards {
		if !used[position] {
			return nil, faulty(destination, ErrUnusedWildcards)
		}
	}
	return t, nil
}

// Source is the pattern of the subjects that are rewritten.
func (t *Transform) Source() string { return t.source }

// Destination is the destination as it was written.
func (t *Transform) Destination() string { return t.destination }

// Random reports whether the same subject may be rewritten differently each time.
func (t *Transform) Random() bool {
	return slices.ContainsFunc(t.steps, func(s step) bool { return s.function == random })
}

// mostTokens is how many tokens of a subject need no memory of their own.
const mostTokens = 32

// maxResult is the length in bytes at which a result is given up. No store takes a longer subject.
const maxResult = 1 << 16

// Append appends to dst what name becomes. Name has to match the source. The
// result may be a subject that nobody can receive: a split can leave an empty
// token, and a result that passes 64 KiB ends early, in one.
func (t *Transform) Append(dst, name []byte) []byte {
	var space [mostTokens][]byte
	tokens := space[:0]
	for rest, more := name, true; more; {
		var token []byte
		token, rest, more = bytes.Cut(rest, []byte{'.'})
		tokens = append(tokens, token)
	}
	start := len(dst)
	for i := range t.steps {
		if i > 0 {
			dst = append(dst, '.')
		}
		if len(dst)-start > maxResult {
			return dst
		}
		dst = t.steps[i].append(dst, name, tokens)
	}
	if !t.from.tail {
		return dst
	}
	for i, token := range tokens[t.from.length-1:] {
		if i > 0 || len(t.steps) > 0 {
			dst = append(dst, '.')
		}
		dst = append(dst, token...)
	}
	return dst
}
