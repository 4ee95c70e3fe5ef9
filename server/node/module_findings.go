package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/plugins/module"
)

// maxFindings is how many findings of one component are reported, so that a report fits into a message.
const maxFindings = 100

// findings implements [wiring.Findings]. It asks the components concurrently, so that a slow one takes no other's time.
func (n *Node) findings(ctx context.Context) []module.Finding {
	lists := make([][]module.Finding, len(n.components))
	var asking sync.WaitGroup
	for i, part := range n.components {
		if part.Findings != nil && part.running.Load() {
			asking.Go(func() { lists[i] = part.findings(ctx) })
		}
	}
	asking.Wait()
	return slices.Concat(lists...)
}

func (c *component) findings(ctx context.Context) (named []module.Finding) {
	findings := c.Findings(ctx)
	for _, f := range findings[:min(len(findings), maxFindings)] {
		f.Name = cmp.Or(c.module, "server") + ":" + f.Name
		named = append(named, f)
	}
	if more := len(findings) - maxFindings; more > 0 {
		named = append(named, module.Finding{Name: c.module, Summary: fmt.Sprintf("has %d more findings", more)})
	}
	return named
}
