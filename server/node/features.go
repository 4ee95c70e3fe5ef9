package node

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/module"
)

// featureModules names the built-in module of each feature that the core does not implement.
var featureModules = map[string]string{
	config.FeatureStorageDrivers: "streams",
	config.FeatureJetStream:      "jetstream",
	config.FeatureMQTT:           "mqtt",
	config.FeatureStreaming:      "streaming",
	config.FeatureConsole:        "console",
	config.FeatureDeployments:    "deployments",
}

// migrationModule is the built-in module that has no options.
const migrationModule = "migration"

// ModuleOf returns the name of the built-in module that implements a feature, or "" if the core does.
func ModuleOf(feature string) string { return featureModules[feature] }

// MissingError lists the features that a configuration uses and the program lacks. Such a configuration is refused,
// because running a part of it would surprise the operator.
type MissingError struct{ Features []config.Feature }

// Error returns one line per feature, with the option that needs it and its position.
func (e *MissingError) Error() string {
	var text strings.Builder
	text.WriteString("this program was built without modules that the configuration needs; " +
		"use the full program, or `trellis build -c FILE`:")
	for _, f := range e.Features {
		fmt.Fprintf(&text, "\n%v needs module %q", f, cmp.Or(ModuleOf(f.Name), f.Name))
	}
	return text.String()
}

// Implements reports whether the core or a module implements the named feature.
func (ms Modules) Implements(feature string) bool {
	implements := func(m module.Module) bool { return slices.Contains(m.Features, feature) }
	return ModuleOf(feature) == "" || slices.ContainsFunc(ms.list, implements)
}

// Lacks reports whether the program was built without the named built-in module.
func (ms Modules) Lacks(name string) bool { return slices.Contains(ms.Missing(), name) }

// Missing returns the sorted names of the built-in modules that the program lacks.
func (ms Modules) Missing() (names []string) {
	for feature, name := range featureModules {
		if !ms.Implements(feature) {
			names = append(names, name)
		}
	}
	if !ms.Has(migrationModule) {
		names = append(names, migrationModule)
	}
	slices.Sort(names)
	return names
}

// CheckFeatures returns a *[MissingError] if o uses features that the program lacks. It lists first those from flags,
// then the others in file order.
func (ms Modules) CheckFeatures(o *config.Options) error {
	missing := slices.DeleteFunc(o.Features(), func(f config.Feature) bool { return ms.Implements(f.Name) })
	if len(missing) == 0 {
		return nil
	}
	slices.SortStableFunc(missing, func(a, b config.Feature) int {
		return cmp.Or(
			strings.Compare(a.Pos.File, b.Pos.File),
			cmp.Compare(a.Pos.Line, b.Pos.Line),
			cmp.Compare(a.Pos.Column, b.Pos.Column),
		)
	})
	return &MissingError{Features: missing}
}
