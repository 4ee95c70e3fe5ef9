package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/artefact"
)

// conditions implements [wiring.PluginConditions].
func (p pluginControl) conditions(ctx context.Context) (all []wiring.PluginCondition) {
	for name, d := range p.dependencies(ctx) {
		all = append(all, wiring.PluginCondition{Name: name, Condition: d.Condition})
	}
	slices.SortFunc(all, func(a, b wiring.PluginCondition) int { return strings.Compare(a.Name, b.Name) })
	return slices.Concat(all, p.proxyConditions(), p.waitConditions(), p.grantNotes(), p.notes())
}

// proxyError is the reason in the status of a remote plugin whose streams a proxy keeps ending.
type proxyError interface {
	error
	ProxyAdvice() string
}

// proxyConditions reports those proxies. Their plugins are up, so the metric of dependencies leaves them out.
func (p pluginControl) proxyConditions() (all []wiring.PluginCondition) {
	for _, plugin := range p.plugins.InUse() {
		if cause, found := errors.AsType[proxyError](plugin.Status().Reason); found {
			summary := fmt.Sprintf("at %s: %.300s", plugin.Location, cause)
			c := diagnosis.Wait("its settings", summary, cause.ProxyAdvice())
			all = append(all, wiring.PluginCondition{Name: "proxy:" + plugin.Name, Condition: c})
		}
	}
	return all
}

// dependency is the condition of something that the server needs.
type dependency struct {
	diagnosis.Condition
	// isUnknown is set with the state Serving if it has failed, and nothing shows whether it works now.
	isUnknown bool
}

// dependencies returns each authenticator, store and supervised transform, and what the modules connect to, by name.
// Both doctor and the metric are made from it.
func (p pluginControl) dependencies(ctx context.Context) map[string]dependency {
	byName := p.authenticatorConditions()
	if shared, found := module.Find[wiring.SharedStoreConditions](p.host); found {
		for _, store := range shared() { // on the owner, the condition of the open store replaces this one
			byName[store.Name] = dependency{Condition: store.Condition}
		}
	}
	if stores, found := module.Find[wiring.StoreConditions](p.host); found {
		for _, store := range stores(ctx) {
			byName[store.Name] = dependency{Condition: store.Condition}
		}
	}
	for _, plugin := range p.plugins.InUse() { // a plugin that is down is the cause of what else is known
		name := findingName(plugin.Name)
		c := p.conditionOf(plugin)
		_, isListed := byName[name]
		canBeDown := plugin.Optional || plugin.Runtime == "process" || plugin.Runtime == "address"
		if c.State != diagnosis.Serving || canBeDown && !isListed {
			byName[name] = dependency{Condition: c}
		}
	}
	for _, c := range p.components {
		if c.Dependencies == nil || !c.running.Load() {
			continue
		}
		for _, f := range c.Dependencies() {
			byName[c.module+":"+f.Name] = dependency{Condition: moduleCondition(f)}
		}
	}
	return byName
}

func (p pluginControl) authenticatorConditions() map[string]dependency {
	byName := make(map[string]dependency)
	for _, u := range p.auth.Usage() {
		byName["auth:"+u.Name] = dependency{Condition: diagnosis.Of(nil)}
	}
	p.auth.Degradations(func(name, summary, advice string) {
		c := diagnosis.Condition{State: diagnosis.Serving, Summary: summary, Advice: advice}
		byName["auth:"+name] = dependency{Condition: c}
	})
	for _, o := range p.auth.Outages() {
		byName["auth:"+o.Name] = dependency{Condition: outageCondition(o), isUnknown: !o.Confirmed}
	}
	return byName
}

// loginTimes implements [wiring.LoginTimes].
func (p pluginControl) loginTimes(report func(name string, failed, recovered time.Time)) {
	p.auth.LoginTimes(report)
}

func outageCondition(o host.Outage) diagnosis.Condition {
	since := o.Since.UTC().Format(time.RFC3339)
	summary := "has failed on every login since " + since
	proof := "answers a login, such as one of `trellis auth test`."
	switch {
	case o.Authorizing:
		summary = "cannot decide subjects since " + since
		proof = "decides a subject, such as one of `trellis auth test --publish SUBJECT`."
	case o.Since.IsZero():
		summary = "fails for the logins that need its backend"
		proof = "answers a login that needs it."
	}
	if !o.Until.IsZero() {
		summary = fmt.Sprintf("is in an unknown state, without a verdict since it failed at %s: %.300s",
			o.Until.UTC().Format(time.RFC3339), o.Cause)
		advice := "This ends when it " + proof
		return diagnosis.Condition{State: diagnosis.Serving, Warning: true, Summary: summary, Advice: advice}
	}
	c := diagnosis.Wait("its backend", fmt.Sprintf("%s: %.300s", summary, o.Cause),
		"Check its service and settings. This ends when it "+proof)
	if !o.Confirmed {
		c.State = diagnosis.Serving
	}
	return c
}

// findingName returns the name by which doctor knows a plugin.
func findingName(plugin string) string {
	contract, name, _ := strings.Cut(plugin, "/")
	if contract == "storage" {
		return "store:" + name
	}
	return contract + ":" + name
}

func (p pluginControl) conditionOf(plugin *host.Plugin) diagnosis.Condition {
	status := plugin.Status()
	if status.State != artefact.Restarting && status.State != artefact.Stopped {
		return diagnosis.Of(nil)
	}
	if err, failed := p.upgradeErrors.Load(plugin.Name); failed && slices.Contains(p.plugins.Upgraded(), plugin.Name) {
		cause := strings.Join(strings.Fields(fmt.Sprint(err)), " ")
		summary := fmt.Sprintf("has a plugin whose new version cannot be loaded: %.300s", cause)
		return diagnosis.Wait("its settings", summary,
			"Adapt its entry and reload the configuration, or bring the earlier version back.")
	}
	advice := "Read its output with `trellis plugin logs`, and remove the cause. The server starts it again by itself."
	if plugin.Runtime == "address" {
		advice = "Check the plugin at " + plugin.Location + ", the network and the certificates. " +
			"The server connects again by itself."
	}
	summary := fmt.Sprintf("has a plugin that is down: %.300s", fmt.Sprint(status.Reason))
	return diagnosis.Wait("its plugin", summary, advice)
}

func moduleCondition(f module.Finding) diagnosis.Condition {
	if f.Summary == "" {
		return diagnosis.Of(nil)
	}
	return diagnosis.Wait("", f.Summary, f.Advice)
}

// notes returns what doctor mentions without failing.
func (p pluginControl) notes() (all []wiring.PluginCondition) {
	for _, skip := range p.transforms.Skips(p.Options(), "") {
		note := diagnosis.Condition{State: diagnosis.Serving, Summary: skip.Summary, Advice: skip.Advice}
		all = append(all, wiring.PluginCondition{Name: "transform:" + skip.Skipped, Condition: note})
	}
	weaknesses := configured.DoctorNotes(p.Options())
	for _, w := range weaknesses[:min(len(weaknesses), maxFindings)] {
		all = append(all, wiring.PluginCondition{Name: "configuration:" + w.Name, Condition: w.Condition()})
	}
	if more := len(weaknesses) - maxFindings; more > 0 {
		note := diagnosis.Condition{State: diagnosis.Serving, Summary: fmt.Sprintf("has %d more warnings", more)}
		all = append(all, wiring.PluginCondition{Name: "configuration", Condition: note})
	}
	return all
}
