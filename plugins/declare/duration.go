package declare

import (
	"errors"
	"math"
	"regexp"
	"time"

	"github.com/trellismq/trellis/sdk/option"
)

const (
	day              = 24 * time.Hour
	durationExamples = `"90s", "5m" or "7d"`
)

// longUnits are those that the nats command has beside Go's.
var longUnits = map[string]time.Duration{"d": day, "w": 7 * day, "y": 365 * day}

var (
	longPart          = regexp.MustCompile(`^(\d+(?:\.\d+)?)([dwy])`)
	errDurationLength = errors.New("it is longer than 292 years")
)

func duration(name string) *option.Of[time.Duration] {
	return option.Custom(name, option.TypeDuration, readDuration)
}

func readDurations(n *option.Node) (list []time.Duration) {
	if n.Kind() != option.List {
		n.Errorf(`%s must be a list of durations, such as ["1s", "1m"]`, n.Key)
		return nil
	}
	for _, item := range n.Items() {
		list = append(list, readDuration(item))
	}
	return list
}

func readDuration(n *option.Node) time.Duration {
	v := n.Value
	if variable := v.Variable; v.Kind == option.String && variable != nil && variable.Parsed != nil {
		v = variable.Parsed
	}
	d, err := durationOf(v)
	switch {
	case err != nil:
		n.Errorf("%s must be a duration such as %s: %v", n.Key, durationExamples, err)
	case d < 0:
		n.Errorf("%s must not be negative", n.Key)
	case v.Kind != option.String && mayHaveAnotherUnit(d, v.Notation):
		n.Errorf("%s would be %v, because numbers in durations count nanoseconds: write a duration in quotes, "+
			"such as %s", n.Key, d, durationExamples)
	case v.Kind != option.String && (n.Key == "max_age" || n.Key == "ttl") && d%time.Second != 0:
		n.Warnf("%s is %v, because numbers in durations count nanoseconds", n.Key, d)
	}
	return d
}

func durationOf(v *option.Value) (time.Duration, error) {
	switch {
	case v.Kind == option.String:
		return parseDuration(v.Text)
	case v.Kind == option.Int:
		return time.Duration(v.Int), nil
	case v.Kind != option.Float || v.Float != math.Trunc(v.Float):
		return 0, errors.New("it is neither a string nor a whole number")
	case math.Abs(v.Float) >= math.MaxInt64:
		return 0, errDurationLength
	}
	return time.Duration(v.Float), nil
}

// mayHaveAnotherUnit reports whether a number may not be meant as nanoseconds. As a max_age, 604800000 (a week in
// milliseconds) and an unquoted 1440m would each discard messages after about a second.
func mayHaveAnotherUnit(d time.Duration, written option.Notation) bool {
	switch written {
	case option.JSONNotation:
		return d > 0 && d < time.Millisecond
	case option.AmbiguousNotation:
		return d > 0
	}
	return d%time.Second != 0
}

// parseDuration is time.ParseDuration for a text that may begin with years, weeks and days.
func parseDuration(text string) (time.Duration, error) {
	var total time.Duration
	for {
		part, rest, err := cutDuration(text)
		if err != nil {
			return 0, err
		}
		if part > math.MaxInt64-total {
			return 0, errDurationLength
		}
		total += part
		if rest == "" {
			return total, nil
		}
		if rest[0] == '-' || rest[0] == '+' {
			return 0, errors.New("it has a sign inside")
		}
		text = rest
	}
}

// cutDuration reads a number with a long unit, or else the whole text.
func cutDuration(text string) (d time.Duration, rest string, err error) {
	match := longPart.FindStringSubmatch(text)
	if match == nil {
		d, err = time.ParseDuration(text)
		return d, "", err
	}
	nanoseconds, err := option.Scale(match[1], int64(longUnits[match[2]]))
	if err != nil {
		return 0, "", errDurationLength
	}
	return time.Duration(nanoseconds), text[len(match[0]):], nil
}
