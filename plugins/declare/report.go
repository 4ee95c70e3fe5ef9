package declare

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/module"
)

// entry is the state of one object, as the commands show it.
type entry struct {
	Name   string `json:"name"`
	State  state  `json:"state"`
	Detail string `json:"detail,omitempty"`
}

// entries returns the objects that keep chooses, in the order of their names.
func (s *service) entries(keep func(*account, entry) bool) (list []entry) {
	s.mu.Lock()
	for _, a := range s.accounts {
		for _, u := range a.units {
			for _, o := range u.objects {
				e := entry{Name: a.name + "/" + o.name(), State: o.state, Detail: o.detail}
				if o.state == unchecked {
					e = entry{Name: e.Name, State: unknown, Detail: "it has not been checked yet"}
				}
				if o.state != vacant && keep(a, e) {
					list = append(list, e)
				}
			}
		}
	}
	s.mu.Unlock()
	slices.SortFunc(list, byName)
	return list
}

func byName(a, b entry) int { return strings.Compare(a.Name, b.Name) }

// noteExistenceLocked takes a stream and its consumers off the list that health waits for. A consumer that cannot be
// read counts if its stream does, because another server's outage must not keep this one out of service.
func (s *service) noteExistenceLocked(account string, objects []object) {
	stream := objects[0]
	for _, o := range objects {
		isHidden := o.state == unknown || o.state == migrating
		if o.state != closed && (o.existed || stream.existed && isHidden) {
			delete(s.awaited, account+"/"+o.name())
		}
	}
}

func (s *service) health() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.awaited) == 0 {
		return nil
	}
	first := slices.Min(slices.Collect(maps.Keys(s.awaited)))
	return fmt.Errorf("declared objects that are not known to exist: %d, such as %q; see `trellis declare status`",
		len(s.awaited), first)
}

var advice = map[state]string{
	missing: "Restore it, or run `trellis declare apply`.",
	closed:  "See why its consumers are missing.",
	waiting: "Start all servers with the same declaration.",
	drifted: "Declare its values, or undo the change with `trellis declare apply`.",
	held:    "Declare its values, or run `trellis declare apply --discard`.",
	blocked: "Declare its values, or delete it and run `trellis declare apply`.",
}

// findings looks at the objects again, apart from those of tenants that have matched.
func (s *service) findings(ctx context.Context) (findings []module.Finding) {
	pick := func(a *account, u *unit) bool {
		return !a.isTenant || slices.ContainsFunc(u.objects, func(o object) bool { return o.state != matches })
	}
	(&round{service: s, mode: inspect}).run(ctx, s.accountsWith(pick), pick)
	for _, e := range s.entries(func(_ *account, e entry) bool { return e.State != matches }) {
		summary := strings.TrimSuffix(fmt.Sprintf("%s: %s", e.State, e.Detail), ": ")
		findings = append(findings, module.Finding{Name: e.Name, Summary: summary, Advice: advice[e.State]})
	}
	return findings
}

func (s *service) metrics() (metrics []module.Metric) {
	if len(s.plan.Load().streams) == 0 {
		return nil
	}
	counts := make(map[state]int)
	s.entries(func(_ *account, e entry) bool {
		counts[e.State]++
		return false
	})
	for _, reported := range reportedStates {
		metrics = append(metrics, module.Metric{
			Name: "objects", Help: "Declared streams and consumers, by how they compare with their declarations.",
			Labels: map[string]string{"state": string(reported)}, Value: float64(counts[reported]),
		})
	}
	return metrics
}
