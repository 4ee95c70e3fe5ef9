package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
)

// MissingError lists the features that a configuration uses and no component implements. Such a configuration is
// refused, because running a part of it would surprise the operator.
type MissingError struct{ Features []config.Feature }

// Error returns one line per feature, with the option that needs it and its position.
func (e *MissingError) Error() string {
	var text strings.Builder
	text.WriteString("the configuration uses features that are not implemented yet:")
	for _, f := range e.Features {
		fmt.Fprintf(&text, "\n%v needs %q", f, f.Name)
	}
	return text.String()
}

// Implements reports whether a component implements the named feature.
func Implements(feature string) bool {
	return slices.ContainsFunc(new(Node).newComponents(), func(c Component) bool {
		return slices.Contains(c.Features, feature)
	})
}

// MissingFeatures returns the features that o uses and no component implements: first those from flags, then in file
// order.
func MissingFeatures(o *config.Options) []config.Feature {
	missing := slices.DeleteFunc(o.Features(), func(f config.Feature) bool { return Implements(f.Name) })
	slices.SortStableFunc(missing, func(a, b config.Feature) int {
		return cmp.Or(
			strings.Compare(a.Pos.File, b.Pos.File),
			cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Column, b.Pos.Column),
		)
	})
	return missing
}

// checkFeatures returns a *[MissingError] if o uses a feature that no component implements.
func checkFeatures(o *config.Options) error {
	if missing := MissingFeatures(o); len(missing) > 0 {
		return &MissingError{Features: missing}
	}
	return nil
}
