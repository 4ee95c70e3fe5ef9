package node

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/trend"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
)

// The thresholds and windows of warnings are those of the rules in deploy/prometheus/alerts.yml.

// warnings finds what is about to fail, or fails for some clients. It visits no connection.
type warnings struct {
	*Node
	source   *monitor.Source
	counters trend.Counters[counterName]
	// mismatches has the plugins that differ between servers.
	mismatches trend.Levels[string]
}

// counterName identifies a counter by what it counts, and for which cause, store or plugin.
type counterName struct{ kind, label string }

// A counterRule warns of a counter that rises.
type counterRule struct {
	counterName
	reading uint64
	// The rule applies if the counter has risen by more than tolerated within window.
	window    time.Duration
	tolerated uint64
	// It also applies if the counter has risen at all in so many consecutive windows, unless that is 0.
	windows int
	// name is that of the finding. summary gets the increase, and the window as "in the last 5 minutes".
	name    string
	summary func(increase uint64, when string) string
	advice  string
}

// list implements [wiring.ServerWarnings].
func (w *warnings) list() []wiring.PluginCondition {
	plugins := w.monitor.Pluginz()
	stores := w.stores()
	rules := slices.Concat(w.clientRules(), storeRules(stores), w.pluginRules(plugins))
	return slices.Concat(
		w.failedChecks(), w.nearLimits(), w.crowdedAccounts(), w.omittedMetrics(), w.brokenLinks(),
		w.missingSubscriptions(), w.deniedUsers(), w.heldUpDevices(), w.refusedReloads(), w.failingDeployments(),
		damagedStores(stores), w.differingPlugins(plugins.Mismatches), w.risingCounters(rules),
	)
}

func (w *warnings) heldUpDevices() []wiring.PluginCondition {
	if mqtt, found := module.Find[wiring.MQTT](w.host); found {
		return mqtt.Warnings()
	}
	return nil
}

func (w *warnings) failingDeployments() []wiring.PluginCondition {
	if list, found := module.Find[wiring.DeploymentWarnings](w.host); found {
		return list()
	}
	return nil
}

func (w *warnings) risingCounters(rules []counterRule) (all []wiring.PluginCondition) {
	readings := make(map[counterName]uint64, len(rules))
	for _, r := range rules {
		readings[r.counterName] += r.reading
	}
	w.counters.Observe(w.clock.Now(), readings)
	for _, r := range rules {
		increase := w.counters.Increase(r.counterName, r.window)
		persists := r.windows > 0 && w.counters.KeepsRising(r.counterName, r.window, r.windows)
		if increase <= r.tolerated && !persists {
			continue
		}
		when := fmt.Sprintf("in the last %.0f minutes", r.window.Minutes())
		all = append(all, warning(r.name, r.summary(increase, when), r.advice))
	}
	return all
}

func warning(name, summary, advice string) wiring.PluginCondition {
	return wiring.PluginCondition{Name: name, Condition: diagnosis.Warn(summary, advice)}
}

// ownName returns the name by which doctor knows this server.
func (w *warnings) ownName() string { return "server:" + w.broker.Name() }

// counted returns "1 message" or "2 messages".
func counted[N int64 | uint64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// failedChecks reports the modules that fail /healthz.
func (w *warnings) failedChecks() (all []wiring.PluginCondition) {
	for _, failure := range w.moduleHealth() {
		all = append(all, warning(w.ownName(), fmt.Sprintf("fails its health check: %.300s", failure.Error),
			"Remove that cause. If a reload could not start the module, reload again."))
	}
	return all
}

func (w *warnings) nearLimits() (all []wiring.PluginCondition) {
	open, limit := int64(w.broker.Sessions().Len()), w.Options().Limits.MaxConnections
	if limit > 0 && float64(open) > session.ConnectionsNearLimit*float64(limit) {
		summary := fmt.Sprintf("uses %d%% of max_connections: %d of %d", 100*open/limit, open, limit)
		all = append(all, warning(w.ownName(), summary, "At the limit, it refuses new clients. Look for a client "+
			"that opens connections and never closes them, or raise `max_connections` and reload."))
	}
	if w.budgets().Server().UnderPressure() {
		all = append(all, warning(w.ownName(), "uses over three quarters of its memory, and has shrunk its caches",
			"Give it more memory, in its container's limit or with `server_memory` in `budgets`. Or move streams "+
				"from memory to files, or clients to other servers."))
	}
	return all
}

func (w *warnings) crowdedAccounts() (all []wiring.PluginCondition) {
	accounts := w.broker.Sessions().CrowdedAccounts()
	slices.SortFunc(accounts, func(a, b session.AccountConnections) int { return cmp.Compare(a.Account, b.Account) })
	for _, a := range accounts {
		summary := fmt.Sprintf("uses %d%% of its max_connections: %d of %d", 100*a.Open/a.Limit, a.Open, a.Limit)
		all = append(all, warning("account:"+a.Account, summary, "At the limit, its new clients are refused. Look for "+
			"a client that opens connections and never closes them, or raise the account's `max_connections`."))
	}
	return all
}

// omittedMetrics returns only a note, since its alert does not page.
func (w *warnings) omittedMetrics() []wiring.PluginCondition {
	omitted := w.monitor.OmittedMetrics()
	if omitted == 0 {
		return nil
	}
	return []wiring.PluginCondition{{Name: w.ownName(),
		State:   diagnosis.Serving,
		Summary: fmt.Sprintf("leaves %d of its accounts, streams, consumers and sources out of /metrics", omitted),
		Advice:  "Raise `metrics_limit` and reload, if you want alerts for them."}}
}

// brokenLinks reports gateways and leaf node remotes. Doctor compares the routes of all servers itself.
func (w *warnings) brokenLinks() (all []wiring.PluginCondition) {
	for _, cluster := range w.unreachableClusters() {
		all = append(all, warning("gateway:"+cluster, "is not connected, so no message reaches that cluster",
			"Start a server of that cluster, or check the network and its entry in `gateways`. The log has the error."))
	}
	if o := w.Options().LeafNodes; o == nil || len(o.Remotes) == 0 || w.source.Leafs == nil {
		return all
	}
	_, remotes := w.source.Leafs(monitor.LeafzOptions{})
	for _, r := range remotes {
		if r.Connected {
			continue
		}
		summary := fmt.Sprintf("is not connected to its remote %.300s", r.Name)
		if r.Failure != "" {
			summary += fmt.Sprintf(": %.300s", r.Failure)
		}
		all = append(all, warning("leafnode:"+r.Account, summary,
			"Start the hub, or check the network, and the remote's URL and credentials. It connects again by itself."))
	}
	return all
}

// unreachableClusters returns the configured or connected clusters to which there is no outbound gateway.
func (w *warnings) unreachableClusters() []string {
	g := w.gatewaySnapshot(monitor.GatewayzOptions{})
	if g == nil {
		return nil
	}
	var clusters []string
	for _, remote := range g.Settings.Gateways {
		clusters = append(clusters, remote.Name)
	}
	reached := map[string]bool{g.Settings.Name: true}
	for _, c := range g.Connections {
		clusters = append(clusters, c.Cluster)
		reached[c.Cluster] = reached[c.Cluster] || c.Outbound
	}
	slices.Sort(clusters)
	return slices.DeleteFunc(slices.Compact(clusters), func(name string) bool { return reached[name] })
}
