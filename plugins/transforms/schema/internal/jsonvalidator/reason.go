package jsonvalidator

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/trellismq/trellis/sdk/jsonindex"
)

var english = sync.OnceValue(func() *message.Printer { return message.NewPrinter(language.English) })

// describe returns one of the library's findings as "member: keyword: detail". The library visits members in random
// order, so describe chooses by location, to give a payload the same reason every time.
func describe(e *jsonschema.ValidationError) string {
	e = cause(e)
	text := describeOne(e)
	if !hasAlternatives(e) {
		return text
	}
	for hasAlternatives(e) {
		causes := causesOf(e)
		e = slices.MaxFunc(causes, func(a, b *jsonschema.ValidationError) int {
			return cmp.Compare(len(a.InstanceLocation), len(b.InstanceLocation))
		})
	}
	return text + "; nearest: " + describeOne(e)
}

// cause descends from an error that only collects others to the first of those.
func cause(e *jsonschema.ValidationError) *jsonschema.ValidationError {
	switch e.ErrorKind.(type) {
	case *kind.Schema, *kind.Group, *kind.Reference, *kind.AllOf:
		if len(e.Causes) > 0 {
			return slices.MinFunc(causesOf(e), func(a, b *jsonschema.ValidationError) int {
				return cmp.Or(slices.Compare(a.InstanceLocation, b.InstanceLocation),
					strings.Compare(a.SchemaURL, b.SchemaURL))
			})
		}
	}
	return e
}

func causesOf(e *jsonschema.ValidationError) []*jsonschema.ValidationError {
	causes := make([]*jsonschema.ValidationError, len(e.Causes))
	for i, c := range e.Causes {
		causes[i] = cause(c)
	}
	return causes
}

func hasAlternatives(e *jsonschema.ValidationError) bool {
	switch e.ErrorKind.(type) {
	case *kind.AnyOf, *kind.OneOf:
		return len(e.Causes) > 0
	}
	return false
}

func describeOne(e *jsonschema.ValidationError) string {
	keyword := ""
	if path := e.ErrorKind.KeywordPath(); len(path) > 0 {
		keyword = path[0]
	}
	location := e.InstanceLocation
	var detail string
	switch k := e.ErrorKind.(type) {
	case *kind.Pattern:
		detail = "does not match " + k.Want
	case *kind.Format:
		detail = "not a valid " + k.Want
		if k.Want == "regex" {
			detail += ": " + k.Err.Error()
		}
	case *kind.AnyOf:
		detail = "no alternative matches"
	case *kind.OneOf:
		detail = "no alternative matches"
		if len(k.Subschemas) > 0 {
			detail = "several alternatives match"
		}
	case *kind.Not:
		keyword = "not"
		detail = "matches a forbidden schema"
	case *kind.FalseSchema:
		keyword = "false"
		if last := e.SchemaURL[strings.LastIndexByte(e.SchemaURL, '/')+1:]; strings.HasPrefix(last, "unevaluated") {
			keyword = last
		}
		detail = "not allowed"
	case *kind.RefCycle:
		keyword = "$ref"
		detail = "the references form a cycle"
	case *kind.AdditionalProperties:
		location = append(slices.Clone(location), slices.Min(k.Properties))
		detail = "not allowed"
	case *kind.PropertyNames:
		// The library reuses the memory of this error's location, so it cannot be shown.
		return fmt.Sprintf("propertyNames: the name %.100q is not allowed", k.Property)
	default:
		detail = strings.TrimPrefix(k.LocalizedString(english()), keyword+": ")
	}
	return member(location) + ": " + keyword + ": " + detail
}

// member returns the JSON Pointer of a location. It shortens it, so that the keyword fits into a reason.
func member(location []string) string {
	if len(location) == 0 {
		return "(root)"
	}
	escape := strings.NewReplacer("~", "~0", "/", "~1")
	var pointer strings.Builder
	for _, token := range location {
		pointer.WriteString("/" + escape.Replace(token))
	}
	return fmt.Sprintf("%.200s", pointer.String())
}

// pathTo returns the location of target, which is within v.
func pathTo(v, target jsonindex.Value) []string {
	switch {
	case v == target:
	case v.Kind() == jsonindex.Object:
		for name, value := range v.Members() {
			if value.Contains(target) {
				return append([]string{string(name.Text())}, pathTo(value, target)...)
			}
		}
	case v.Kind() == jsonindex.Array:
		i := 0
		for element := range v.Elements() {
			if element.Contains(target) {
				return append([]string{strconv.Itoa(i)}, pathTo(element, target)...)
			}
			i++
		}
	}
	return nil
}
