package grants

import (
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/option"
)

// AlgorithmsOption makes the option that limits the algorithms of JWTs and nkeys.
func AlgorithmsOption() *option.Of[[]string] {
	return option.TextOrList("allowed_algorithms").
		Doc("Signature algorithms that JWTs and nkeys may have; default: all.").
		Check(func(n *option.Node, names []string) {
			if err := algorithm.Allowed(names).Validate(); err != nil {
				n.Errorf("%v", err)
			}
		})
}
