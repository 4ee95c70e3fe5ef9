package grants

import (
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/option"
)

// AlgorithmsOption makes the option that limits the algorithms of JWTs.
func AlgorithmsOption() *option.Of[[]string] {
	return option.TextOrList("allowed_algorithms").
		Doc("Algorithms that JWTs may have: ed25519-nkey, or ed25519 for version 1 too; default: both.").
		Check(func(n *option.Node, names []string) {
			if err := algorithm.Allowed(names).Validate(); err != nil {
				n.Errorf("%v", err)
			}
		})
}
