package newmodule

import (
	"fmt"
	"go/token"
	"regexp"
	"slices"

	"github.com/trellismq/trellis/server/standard"
)

const (
	validName = `^[a-z][a-z0-9_]{0,60}$`
	// reservedByGo matches what is no keyword, and yet cannot name an imported package or end a module path.
	reservedByGo = `^(main|init|documentation|internal|vendor|\w*_test|v\d+|con|prn|aux|nul|com[1-9]|lpt[1-9])$`
)

// checkName refuses a name that cannot be that of a module, of its Go package and of its configuration block.
func checkName(name string) error {
	// Programs have a module "drivers", and the conformance suite adds "moduletest".
	taken := append(standard.Modules().Names(), "drivers", "moduletest")
	var reason string
	switch {
	case !regexp.MustCompile(validName).MatchString(name):
		reason = "want a lower-case letter, then up to 60 lower-case letters, digits and underscores"
	case slices.Contains(taken, name):
		reason = "a built-in module has it"
	case token.IsKeyword(name), regexp.MustCompile(reservedByGo).MatchString(name):
		reason = "Go reserves it"
	case name == "include":
		reason = "configuration files reserve it"
	default:
		return nil
	}
	return fmt.Errorf("%q is not a valid module name: %s", name, reason)
}
