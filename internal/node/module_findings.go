package node

import (
	"context"
	"fmt"

	"github.com/trellismq/trellis/plugins/module"
)

// maxFindings is how many findings of one component are reported, so that a report fits into a message.
const maxFindings = 100

// Findings implements [wiring.Control].
func (c control) Findings(ctx context.Context) (all []module.Finding) {
	for _, part := range c.components {
		if part.Findings == nil || !part.running.Load() {
			continue
		}
		findings := part.Findings(ctx)
		for _, f := range findings[:min(len(findings), maxFindings)] {
			f.Name = part.module + ":" + f.Name
			all = append(all, f)
		}
		if more := len(findings) - maxFindings; more > 0 {
			all = append(all, module.Finding{Name: part.module, Summary: fmt.Sprintf("has %d more findings", more)})
		}
	}
	return all
}
