package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/artefact"
)

// nearlyFull is the usage of a grant from which doctor warns. The alert TrellisGrantNearlyFull has the same.
const nearlyFull = 0.8

// sizedGrant is a grant that limits memory, with the bucket or plugin that fills it.
type sizedGrant struct{ grant, holder string }

// grantAdvice says what to do about a grant that is nearly full.
var grantAdvice = map[string]string{
	"kv_memory": "Look-ups fail while the bucket does not fit. Delete keys, or raise `kv_memory` in the grants of " +
		"the plugins that read the bucket.",
	"state": "Writes to the state fail while it is full. Let the plugin delete keys, or raise `state` in its grants.",
}

// grantUsage returns the maxFindings fullest grants, fullest first, and the part of each that is in use.
func (p pluginControl) grantUsage() (fullest []sizedGrant, usage map[sizedGrant]float64) {
	usage = make(map[sizedGrant]float64)
	add := func(grant, holder string, ratio float64) {
		g := sizedGrant{grant, strings.ToValidUTF8(holder, "\ufffd")}
		usage[g] = max(usage[g], ratio)
	}
	addBucket := func(account, bucket string, ratio float64) { add("kv_memory", "bucket:"+account+"/"+bucket, ratio) }
	p.auth.BucketUsage(addBucket)
	p.transforms.BucketUsage(addBucket)
	isState := func(g artefact.Grant) bool { return g.Name == "state" }
	for _, plugin := range p.plugins.InUse() {
		if slices.ContainsFunc(plugin.Grants, isState) {
			add("state", findingName(plugin.Name), plugin.Status().StateUsage)
		}
	}
	fullest = slices.SortedFunc(maps.Keys(usage), func(a, b sizedGrant) int {
		return cmp.Or(cmp.Compare(usage[b], usage[a]), cmp.Compare(a.holder, b.holder))
	})
	return fullest[:min(len(fullest), maxFindings)], usage
}

// grantNotes returns doctor's warnings of grants that are nearly full.
func (p pluginControl) grantNotes() (all []wiring.PluginCondition) {
	fullest, usage := p.grantUsage()
	for _, g := range fullest {
		if usage[g] < nearlyFull {
			break
		}
		summary := fmt.Sprintf("fills %d%% of the grant %s", int(100*usage[g]), g.grant)
		all = append(all, warning(g.holder, summary, grantAdvice[g.grant]))
	}
	return all
}

var grantUsageRatio = prometheus.NewDesc("gnatsd_grant_usage_ratio",
	"Part of a plugin's grant kv_memory or state that is in use, for the 100 fullest.",
	[]string{"server_id", "grant", "holder"}, nil)

// grantMetric is the prometheus.Collector of the usage of grants.
type grantMetric struct{ plugins pluginControl }

// Describe implements prometheus.Collector.
func (grantMetric) Describe(to chan<- *prometheus.Desc) { to <- grantUsageRatio }

// Collect implements prometheus.Collector.
func (m grantMetric) Collect(to chan<- prometheus.Metric) {
	if !m.plugins.serving.Load() {
		return
	}
	server := m.plugins.broker.ID()
	fullest, usage := m.plugins.grantUsage()
	for _, g := range fullest {
		to <- prometheus.MustNewConstMetric(grantUsageRatio, prometheus.GaugeValue, usage[g], server, g.grant, g.holder)
	}
}
