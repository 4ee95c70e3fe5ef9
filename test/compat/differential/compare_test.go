package differential

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// missing stands for a field or list element that a response does not have.
const missing = "<missing>"

// A difference is one field whose value differs between the two responses to an operation.
type difference struct {
	operation string // such as "stream info"
	path      string // such as "state.subjects.a" or "streams.0.config"; empty for the whole response
	pair[any]
	responses pair[any] // the whole responses, as decoded JSON
	state     *state    // of the run; nil outside one
}

func (d difference) String() string {
	return fmt.Sprintf("%s: field %q: Trellis %s, nats-server %s", d.operation, d.path, encode(d.trellis),
		encode(d.reference))
}

// A knownDifference is an entry of the table of intended differences.
type knownDifference struct {
	operation, path string                // regular expressions that must match in full
	when            func(difference) bool // narrows the entry; nil accepts any values
	// avoidedBy is set instead of the above for a difference after which the servers' states would stay apart. It names
	// the function that keeps random sequences from running into it.
	avoidedBy string
	reason    string
}

// differenceTable is a list of known differences with its patterns compiled.
type differenceTable []func(difference) bool

func newDifferenceTable(entries ...knownDifference) differenceTable {
	var table differenceTable
	for _, entry := range entries {
		if entry.reason == "" {
			panic("no reason is given for the difference in " + entry.operation + " " + entry.path)
		}
		if entry.avoidedBy != "" {
			continue
		}
		operation := regexp.MustCompile("^(?:" + entry.operation + ")$")
		path := regexp.MustCompile("^(?:" + entry.path + ")$")
		table = append(table, func(d difference) bool {
			return path.MatchString(d.path) && operation.MatchString(d.operation) && (entry.when == nil || entry.when(d))
		})
	}
	return table
}

func (table differenceTable) lists(d difference) bool {
	return slices.ContainsFunc(table, func(matches func(difference) bool) bool { return matches(d) })
}

// requireSame fails the test for each unlisted difference between two responses, which may be any values that
// encode as JSON.
func requireSame[T any](t *testing.T, operation string, responses pair[T]) {
	t.Helper()
	decoded := both(responses, func(v T) any { return decode([]byte(encode(v))) })
	for _, d := range unlisted(operation, decoded, nil) {
		t.Error(d)
	}
}

// unlisted returns the differences between two decoded responses that are not intended.
func unlisted(operation string, responses pair[any], agreed *state) []difference {
	var found []difference
	walk("", responses, func(path string, values pair[any]) {
		if d := (difference{operation, path, values, responses, agreed}); !intended.lists(d) {
			found = append(found, d)
		}
	})
	return found
}

// walk calls report for each innermost field in which two decoded JSON values differ.
func walk(path string, values pair[any], report func(string, pair[any])) {
	child := func(key string) string { return strings.TrimPrefix(path+"."+key, ".") }
	switch ours := values.trellis.(type) {
	case map[string]any:
		if theirs, ok := values.reference.(map[string]any); ok {
			keys := maps.Clone(ours)
			maps.Copy(keys, theirs)
			for _, key := range slices.Sorted(maps.Keys(keys)) {
				walk(child(key), both(values, func(v any) any { return field(v, key) }), report)
			}
			return
		}
	case []any:
		if theirs, ok := values.reference.([]any); ok {
			for i := range max(len(ours), len(theirs)) {
				key := strconv.Itoa(i)
				walk(child(key), both(values, func(v any) any { return field(v, key) }), report)
			}
			return
		}
	}
	if !reflect.DeepEqual(values.trellis, values.reference) {
		report(path, values)
	}
}

// field returns the value at a path of object keys and list indexes in decoded JSON, or missing.
func field(value any, path ...string) any {
	for _, key := range path {
		switch v := value.(type) {
		case map[string]any:
			var ok bool
			if value, ok = v[key]; !ok {
				return missing
			}
		case []any:
			i, err := strconv.Atoi(key)
			if err != nil || i < 0 || i >= len(v) {
				return missing
			}
			value = v[i]
		default:
			return missing
		}
	}
	return value
}

// decode returns data as decoded JSON with exact numbers, or as a string if it is not JSON.
func decode(data []byte) any {
	if !json.Valid(data) {
		return string(data)
	}
	// Trellis reports the version before it; see the compatibility page.
	data = bytes.ReplaceAll(data, []byte(`"2.15.4"`), []byte(`"2.15.3"`))
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	var value any
	if err := decoder.Decode(&value); err != nil {
		panic(err)
	}
	return value
}

func encode(value any) string {
	var text strings.Builder
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		panic(err)
	}
	return strings.TrimSpace(text.String())
}

func TestComparisonNamesEveryDifferingField(t *testing.T) {
	t.Parallel()
	var got []string
	for _, d := range unlisted("example", pair[any]{
		decode([]byte(`{"a":{"b":1,"c":[1,2]},"big":9007199254740993,"same":true,"zero":0}`)),
		decode([]byte(`{"a":{"b":"1","c":[1]},"big":9007199254740992,"same":true}`)),
	}, nil) {
		got = append(got, d.path)
	}
	if want := []string{"a.b", "a.c.1", "big", "zero"}; !slices.Equal(got, want) {
		t.Errorf("differences in %q, want %q", got, want)
	}
}
