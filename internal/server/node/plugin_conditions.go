package node

import (
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/core/configured"
	"github.com/trellismq/trellis/internal/plugin/wiring"
)

// conditions implements [wiring.PluginConditions].
func (p pluginControl) conditions() (all []wiring.PluginCondition) {
	for _, o := range p.auth.Outages() {
		summary := fmt.Sprintf("has failed on every login since %s: %.300s",
			o.Since.UTC().Format(time.RFC3339), o.Cause)
		c := diagnosis.Wait("its backend", summary,
			"Check its service and settings. This ends when it answers a login, such as one of `trellis auth test`.")
		if !o.Confirmed {
			c.State = diagnosis.Serving
		}
		all = append(all, wiring.PluginCondition{Name: "auth:" + o.Name, Condition: c})
	}
	for _, skip := range p.transforms.Skips(p.Options(), "") {
		note := diagnosis.Condition{State: diagnosis.Serving, Summary: skip.Summary, Advice: skip.Advice}
		all = append(all, wiring.PluginCondition{Name: "transform:" + skip.Skipped, Condition: note})
	}
	weaknesses := configured.Weaknesses(p.Options())
	for _, w := range weaknesses[:min(len(weaknesses), maxFindings)] {
		all = append(all, wiring.PluginCondition{Name: "configuration:" + w.Name, Condition: w.Condition()})
	}
	if more := len(weaknesses) - maxFindings; more > 0 {
		note := diagnosis.Condition{State: diagnosis.Serving, Summary: fmt.Sprintf("has %d more warnings", more)}
		all = append(all, wiring.PluginCondition{Name: "configuration", Condition: note})
	}
	return all
}
