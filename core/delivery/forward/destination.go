package forward

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// HopField is the header field that each forward adds to a message. Its value identifies the consumer.
const HopField = "Trellis-Forwarded"

const (
	maxDestination = 1024 // bytes as written
	// A subject of n bytes may become one of maxDestination + n*maxGrowth.
	maxGrowth = 4
)

// Destination maps the subjects of a consumer's messages to those of their copies. It is immutable.
type Destination struct {
	literal    string               // the subject of all copies, if there are no transforms
	transforms []*mapping.Transform // one for each filter
}

// Compile returns the destination of a consumer with the given filters, or an error that says how to correct it.
func Compile(filters []string, to string) (*Destination, error) {
	pattern := Pattern(to)
	switch {
	case len(to) > maxDestination:
		return nil, fmt.Errorf("it is longer than %d bytes", maxDestination)
	case !subject.ValidSubscription(to) || strings.ContainsAny(pattern, " \t\r\n"):
		return nil, errors.New("it is not a valid subject")
	case slices.ContainsFunc(strings.Split(to, "."), hasPartialCall):
		return nil, errors.New("a mapping function must be a whole token")
	case subject.ValidPublish(pattern):
		return &Destination{literal: to}, nil
	case len(filters) == 0:
		filters = []string{">"}
	}
	d := new(Destination)
	for _, filter := range filters {
		t, err := mapping.Compile(filter, numberWildcards(to))
		if errors.Is(err, mapping.ErrInvalidSubject) {
			err = errors.New(`both or neither must end in ">"`)
		}
		if err != nil {
			return nil, fmt.Errorf("it does not fit the filter %.256q: %w", filter, err)
		}
		if t.Random() {
			return nil, errors.New("a retry needs the same subject: use partition instead of random")
		}
		d.transforms = append(d.transforms, t)
	}
	return d, nil
}

// hasPartialCall reports whether a token has text beside a function, so that a mapping would copy it as it is.
func hasPartialCall(token string) bool {
	isCall := strings.HasPrefix(token, "{{") && strings.HasSuffix(token, "}}")
	return !isCall && strings.Contains(token, "{{")
}

// numberWildcards makes the n-th "*" of a destination stand for the n-th one of the filter.
func numberWildcards(to string) string {
	tokens := strings.Split(to, ".")
	n := 0
	for i, token := range tokens {
		if token == "*" {
			n++
			tokens[i] = mapping.Wildcard(n)
		}
	}
	return strings.Join(tokens, ".")
}

// Map returns the subject of a message's copy, and whether it is a valid one.
func (d *Destination) Map(name []byte) (mapped []byte, ok bool) {
	if d.transforms == nil {
		return []byte(d.literal), true
	}
	for _, t := range d.transforms {
		if subject.Matches(t.Source(), name) {
			mapped = t.Append(make([]byte, 0, len(name)+len(t.Destination())), name)
			return mapped, subject.ValidPublish(mapped) && len(mapped) <= maxDestination+len(name)*maxGrowth
		}
	}
	return nil, false
}

// Pattern returns a pattern that matches every subject which a destination can yield.
func Pattern(to string) string {
	tokens := strings.Split(to, ".")
	for i, token := range tokens {
		isCall := strings.HasPrefix(token, "{{")
		isNumbered := len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "+-0123456789") == ""
		switch {
		case isCall && !yieldsOneToken(token):
			return strings.Join(append(tokens[:i], ">"), ".")
		case isCall, isNumbered:
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}

func yieldsOneToken(call string) bool {
	name, _, _ := strings.Cut(strings.TrimPrefix(call, "{{"), "(")
	switch strings.ToLower(strings.TrimSpace(name)) {
	case "wildcard", "partition", "left", "right":
		return true
	}
	return false
}
