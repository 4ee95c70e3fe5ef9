package invariant

import "github.com/trellismq/trellis/internal/base/mistake"

// Mistake names a fault that a simulation can plant, to prove that its checks find it. Each package exports its own as
// constants, and takes [Mistakes] in its options, so that the simulation of a whole cluster can plant them too.
type Mistake = mistake.Mistake
