package node

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
)

const (
	toleratedRestarts = 3
	// toleratedFailures is how many calls of a transform may fail at a time, as on a few malformed messages.
	toleratedFailures = 4
	// mismatchPatience outlasts the heartbeats by which the servers learn of each other's plugins.
	mismatchPatience = 2 * time.Minute
)

func (w *warnings) stores() []monitor.Store {
	if w.source.Stores == nil {
		return nil
	}
	return w.source.Stores()
}

func storeRules(stores []monitor.Store) (rules []counterRule) {
	for _, s := range stores {
		rules = append(rules, counterRule{
			counterName: counterName{"reopened", s.Name}, reading: s.Reopened, window: 10 * time.Minute,
			name: "store:" + s.Name,
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("was reopened after a failure, %s %s", counted(n, "time"), when)
			},
			advice: "Check its disk or database. The log has the error.",
		})
	}
	return rules
}

func damagedStores(stores []monitor.Store) (all []wiring.PluginCondition) {
	for _, s := range stores {
		if s.Damaged == 0 {
			continue
		}
		summary := fmt.Sprintf("has met damaged data %s since the server's start", counted(s.Damaged, "time"))
		all = append(all, warning("store:"+s.Name, summary, "Check its disk or database. Then stop the server, "+
			"and run `trellis doctor -c FILE`, which reads all data and says how to repair it."))
	}
	return all
}

func (w *warnings) pluginRules(z *monitor.Pluginz) (rules []counterRule) {
	for _, p := range z.Plugins {
		rules = append(rules, counterRule{
			counterName: counterName{"restarts", p.Name}, reading: p.Restarts,
			window: 15 * time.Minute, tolerated: toleratedRestarts, name: findingName(p.Name),
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("has a plugin that was restarted %d times %s", n, when)
			},
			advice: "Read its output with `trellis plugin logs`, and remove the cause.",
		})
	}
	for _, t := range w.source.Transforms() {
		rules = append(rules, counterRule{
			counterName: counterName{"transform", t.Name}, reading: t.Failures, window: 5 * time.Minute,
			tolerated: toleratedFailures, windows: 2, name: "transform:" + t.Name,
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("has failed in %s %s", counted(n, "call"), when)
			},
			advice: "Read the errors with `trellis plugin logs`, and the messages that have caused them with " +
				"`trellis plugin quarantine`. Then correct the transform, or the service that it calls.",
		})
	}
	for _, a := range z.Authenticators {
		// Anybody can send a login that fails, so no burst is enough.
		rules = append(rules, counterRule{
			counterName: counterName{"auth", a.Name}, reading: a.Failures, window: 2 * time.Minute, windows: 3,
			tolerated: math.MaxUint64, name: "auth:" + a.Name,
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("keeps failing: it has given no verdict on %s %s", counted(n, "login"), when)
			},
			advice: "Check its service and settings. The log has the errors, and `trellis auth test` tries a login.",
		})
	}
	return rules
}

func (w *warnings) differingPlugins(mismatches []monitor.PluginMismatch) (all []wiring.PluginCondition) {
	differing := make(map[string]uint64)
	for _, m := range mismatches {
		differing[m.Name] = 1
	}
	w.mismatches.Observe(w.clock.Now(), differing)
	for _, m := range mismatches {
		if w.mismatches.Lasted(m.Name) < mismatchPatience {
			continue
		}
		var versions []string
		for _, v := range m.Servers {
			build := cmp.Or(strings.TrimSpace(fmt.Sprintf("%.40s %.12s", v.Version, v.SHA256)), "none")
			versions = append(versions, v.Server+" has "+build)
		}
		slices.Sort(versions)
		summary := fmt.Sprintf("has a plugin that differs between the servers: %.300s", strings.Join(versions, ", "))
		all = append(all, warning(findingName(m.Name), summary,
			"Give each server the same file and entry, and reload its configuration."))
	}
	return all
}
