package web

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Shape is what is written about the members of an object: a line for each, "name kind", with a question mark behind the kind of one
// that may be missing. Kinds are any, text, int, float, bool, time, uptime, duration, texts (a list), counts, flags and labels (maps to int,
// bool and text), or {other} and [other] for an object and a list of objects of another shape.
type Shape string

// Shapes are those that others refer to, by name.
type Shapes map[string]Shape

var (
	uptimeText = regexp.MustCompile(`^(((\d+y)?\d+d)?\d+h)?(\d+m)?\d+s$`)
	wholeText  = regexp.MustCompile(`^-?\d+$`)
)

// Check compares an object with a shape and returns what is wrong with it, a line for each member.
func (all Shapes) Check(name string, value any) []string {
	o, ok := value.(Object)
	if !ok {
		return []string{fmt.Sprintf("%s: %v is no object", name, value)}
	}
	var wrong []string
	known := make(map[string]bool)
	for line := range strings.Lines(string(all[name])) {
		fields := strings.Fields(line)
		if len(fields) != 2 {
			continue
		}
		member, kind := fields[0], strings.TrimSuffix(fields[1], "?")
		known[member] = true
		got, there := o[member]
		switch {
		case !there && !strings.HasSuffix(fields[1], "?"):
			wrong = append(wrong, name+"."+member+" is missing")
		case there:
			wrong = append(wrong, all.member(name+"."+member, kind, got)...)
		}
	}
	for member := range o {
		if !known[member] {
			wrong = append(wrong, name+"."+member+" is not documented")
		}
	}
	slices.Sort(wrong)
	return wrong
}

// member compares one value with a kind.
func (all Shapes) member(at, kind string, value any) []string {
	inner := strings.Trim(kind, "{}[]")
	switch {
	case strings.HasPrefix(kind, "{"):
		return all.Check(inner, value)
	case strings.HasPrefix(kind, "["):
		list, ok := value.([]any)
		if !ok {
			return []string{fmt.Sprintf("%s: %v is no list", at, value)}
		}
		var wrong []string
		for _, item := range list {
			wrong = append(wrong, all.Check(inner, item)...)
		}
		return wrong
	case !isKind(kind, value):
		return []string{fmt.Sprintf("%s: %v is not of kind %s", at, value, kind)}
	}
	return nil
}

// elements are the kinds of what lists and maps hold.
var elements = map[string]string{"texts": "text", "counts": "int", "flags": "bool", "labels": "text"}

func isKind(kind string, value any) bool {
	if kind == "any" {
		return true
	}
	switch v := value.(type) {
	case string:
		return isText(kind, v)
	case json.Number:
		return kind == "float" || kind == "int" && wholeText.MatchString(v.String())
	case bool:
		return kind == "bool"
	case []any:
		return kind == "texts" && !slices.ContainsFunc(v, func(item any) bool { return !isKind(elements[kind], item) })
	case Object:
		for _, item := range v {
			if !isKind(elements[kind], item) {
				return false
			}
		}
		return kind == "counts" || kind == "flags" || kind == "labels"
	}
	return false
}

func isText(kind, text string) bool {
	switch kind {
	case "text":
		return true
	case "time":
		_, err := time.Parse(time.RFC3339Nano, text)
		return err == nil
	case "uptime":
		return uptimeText.MatchString(text)
	case "duration":
		_, err := time.ParseDuration(text)
		return err == nil
	}
	return false
}
