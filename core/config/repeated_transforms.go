package config

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config/syntax"
	"github.com/trellismq/trellis/sdk/option"
)

// checkReplacedTransforms refuses a repeated key that discards a transform, or a part of one.
func checkReplacedTransforms(tree *option.Value, report *option.Report) {
	others := func(f option.Field) bool { return !strings.EqualFold(f.Key, "transforms") }
	const optionDepth = 2 // the list and a transform's options; the keys in a driver's settings may be case-sensitive
	checkReplaced(&option.Value{Fields: slices.DeleteFunc(slices.Clone(tree.Fields), others)}, optionDepth, report)
}

// checkReplaced reports the entries in v that a later one discards. Keys ignore case in the first foldDepth blocks.
func checkReplaced(v *option.Value, foldDepth int, report *option.Report) {
	for _, element := range v.List {
		checkReplaced(element, foldDepth, report)
	}
	seen := make(map[string]option.Field)
	for _, field := range v.Fields {
		key := field.Key
		if foldDepth > 0 {
			key = strings.ToLower(key)
		}
		for _, entry := range syntax.History(field) {
			if earlier, repeated := seen[key]; repeated && !repeats(entry.Value, earlier.Value) {
				report.Errorf(entry.Pos, "%q replaces the earlier one at %s, which would have no effect; "+
					"write all its entries in one place", entry.Key, earlier.Pos)
			}
			seen[key] = entry
		}
		checkReplaced(field.Value, foldDepth-1, report)
	}
}

// repeats reports whether a value equals an earlier one, or has all elements of an earlier list.
func repeats(v, earlier *option.Value) bool {
	if earlier.Kind != option.List {
		return option.Same(v, earlier)
	}
	for _, element := range earlier.List {
		if !slices.ContainsFunc(v.List, func(kept *option.Value) bool { return option.Same(kept, element) }) {
			return false
		}
	}
	return true
}
