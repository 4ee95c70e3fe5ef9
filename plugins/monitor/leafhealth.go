package monitor

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/redact"
)

// disconnectedRemotes returns a failure for each enabled remote that is not connected, in sorted order. It starts from
// the configuration, so that a remote which has not been dialled yet counts too.
func (m *Monitor) disconnectedRemotes() (failures []HealthError) {
	o, _ := m.source.Options()
	if o.LeafNodes == nil || len(o.LeafNodes.Remotes) == 0 || m.source.Leafs == nil {
		return nil
	}
	_, remotes := m.source.Leafs(LeafzOptions{})
	connected := make(map[string]int) // remotes that differ only in a secret share a name
	for _, r := range remotes {
		if r.Connected {
			connected[r.Name]++
		}
	}
	var down []string
	for _, r := range o.LeafNodes.Remotes {
		if r.Disabled {
			continue
		}
		if name := r.String(); connected[name] > 0 {
			connected[name]--
			continue
		}
		var urls []string
		for _, u := range r.URLs {
			urls = append(urls, redact.URL(u.String()))
		}
		down = append(down, fmt.Sprintf("leafnode remote for account %q (urls=%q) is not connected", r.Account, urls))
	}
	slices.Sort(down)
	for _, text := range down {
		failures = append(failures, HealthError{Type: HealthConnection, Error: text})
	}
	return failures
}
