package monitor

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// ParameterError reports an invalid parameter of a request.
type ParameterError struct {
	Text string // sent to the client
}

func (e *ParameterError) Error() string { return e.Text }

// query reads the parameters of a request. An absent or empty one has its default, and a repeated one its first value.
// The first error is sticky.
type query struct {
	values url.Values
	err    error
}

func (q *query) fail(format string, args ...any) {
	if q.err == nil {
		q.err = &ParameterError{Text: fmt.Sprintf(format, args...)}
	}
}

func (q *query) text(name string) string { return q.values.Get(name) }

func (q *query) flag(name string) bool {
	text := q.text(name)
	if text == "" {
		return false
	}
	value, err := strconv.ParseBool(text)
	if err != nil {
		q.fail("Error decoding boolean for '%s': %v", name, err)
	}
	return value
}

func (q *query) number(name string) int {
	text := q.text(name)
	if text == "" {
		return 0
	}
	value, err := strconv.Atoi(text)
	if err != nil {
		q.fail("Error decoding int for '%s': %v", name, err)
	}
	return value
}

func (q *query) unsigned(name string) uint64 {
	text := q.text(name)
	if text == "" {
		return 0
	}
	value, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		q.fail("Error decoding uint64 for '%s': %v", name, err)
	}
	return value
}

// state parses a connection state.
func (q *query) state(name string) ConnState {
	switch text := q.text(name); strings.ToLower(text) {
	case "", "open":
		return StateOpen
	case "closed":
		return StateClosed
	case "any", "all":
		return StateAll
	default:
		q.fail("Error decoding state for %s", text)
		return StateOpen
	}
}

// detail parses a parameter that requests subscriptions as a list or in detail.
func (q *query) detail(name string) (list, detail bool) {
	if strings.EqualFold(q.text(name), "detail") {
		return true, true
	}
	return q.flag(name), false
}
