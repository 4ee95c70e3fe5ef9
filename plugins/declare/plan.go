package declare

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// plan is all that one configuration declares. It is immutable.
type plan struct {
	options *config.Options
	streams []*declaration // in the order of the file
	// accounts has the streams of each account that the file names, with those of its template.
	accounts  map[string]*group
	templates map[string]*group
	digest    string
	// followsOtherEdit is set in a cluster if the reload has changed the file, but none of its declarations.
	followsOtherEdit bool
}

// group is the streams of an account or a template.
type group struct {
	streams []*declaration
	objects map[string]*declaration // with the consumers, by name
}

func (g *group) add(stream *declaration) {
	g.streams = append(g.streams, stream)
	for _, d := range stream.objects() {
		g.objects[d.name()] = d
	}
}

// groupIn returns an entry of groups, and adds it if necessary.
func groupIn(groups map[string]*group, name string) *group {
	if groups[name] == nil {
		groups[name] = &group{objects: make(map[string]*declaration)}
	}
	return groups[name]
}

// newPlan reads settings that have passed their table, and adds their further problems to report.
func newPlan(o *config.Options, settings *option.Settings, report *option.Report) *plan {
	p := &plan{options: o, accounts: make(map[string]*group), templates: make(map[string]*group)}
	for _, block := range settings.Blocks("streams") {
		p.add(newStream(block), report)
	}
	for _, block := range settings.Blocks("buckets") {
		p.add(newBucket(block), report)
	}
	for _, block := range settings.Blocks("object_stores") {
		p.add(newObjectStore(block), report)
	}
	for _, g := range slices.Concat(slices.Collect(maps.Values(p.accounts)), slices.Collect(maps.Values(p.templates))) {
		p.complete(g, report)
	}
	p.inheritTemplates(report)
	var all []string
	for _, stream := range p.streams {
		owner := []json.RawMessage{
			canonicalText(stream.settings.String("account")), canonicalText(stream.settings.String("template")),
		}
		for _, d := range stream.objects() {
			all = append(all, digestOf(owner, d.name(), d.digest))
		}
	}
	slices.Sort(all)
	p.digest = digestOf(all)
	return p
}

func (p *plan) add(d *declaration, report *option.Report) {
	s := d.settings
	p.checkOwner(s, report)
	p.checkStore(d, report)
	groups, owner := p.accounts, cmp.Or(s.String("account"), config.DefaultAccount)
	if s.Has("template") {
		groups = p.templates
		owner = s.String("template")
	}
	g := groupIn(groups, owner)
	if first := g.objects[d.stream]; first != nil {
		earlier := first.settings.PosOf("name")
		report.Errorf(s.PosOf("name"), "stream %q is declared twice, first at %v", d.stream, earlier)
		return
	}
	if err := convert(d.over(d.defaults), &d.config); err != nil {
		report.Errorf(s.PosOf("name"), "stream %q: %v", d.stream, err)
		return
	}
	g.add(d)
	p.streams = append(p.streams, d)
}

// complete checks and normalizes the declarations of a group.
func (p *plan) complete(g *group, report *option.Report) {
	var maxWindow time.Duration
	if js := p.options.JetStream; js != nil && js.Limits != nil {
		maxWindow = js.Limits.DuplicateWindow
	}
	var valid []*declaration
	for _, d := range g.streams {
		if err := d.completeStream(maxWindow, g.objects); err != nil {
			report.Errorf(d.settings.PosOf("name"), "stream %q: %v", d.stream, err)
			continue
		}
		d.completeConsumers(report)
		valid = append(valid, d)
	}
	checkOverlaps(valid, report)
}

// inheritTemplates gives the streams of a template to the named and the configured accounts that match its pattern,
// unless they declare their own of that name.
func (p *plan) inheritTemplates(report *option.Report) {
	for _, a := range p.options.Accounts {
		if a.JetStream != nil && p.ofTemplate(a.Name) != nil {
			groupIn(p.accounts, a.Name)
		}
	}
	for name, g := range p.accounts {
		inherited := p.ofTemplate(name)
		if inherited == nil {
			continue
		}
		for _, d := range inherited.streams {
			if g.objects[d.stream] == nil {
				g.add(d)
			}
		}
		if len(report.Errors) == 0 {
			checkOverlaps(g.streams, report)
		}
	}
}

// of returns what is declared for an account, or nil.
func (p *plan) of(account string) *group {
	if g := p.accounts[account]; g != nil {
		return g
	}
	if p.options.Account(account) != nil {
		return nil
	}
	return p.ofTemplate(account)
}

func (p *plan) ofTemplate(account string) *group {
	if t := p.options.AccountTemplate(account); t != nil {
		return p.templates[t.Name]
	}
	return nil
}

// digestOf returns the digest of an object, or "" if it is not declared.
func (p *plan) digestOf(account, name string) string {
	if g := p.of(account); g != nil && g.objects[name] != nil {
		return g.objects[name].digest
	}
	return ""
}

// isConfigured reports whether the file itself defines an account.
func (p *plan) isConfigured(account string) bool {
	return account == config.DefaultAccount || p.options.Account(account) != nil
}

// isClustered reports whether other servers take part in this server's JetStream, or provide it.
func (p *plan) isClustered() bool {
	o := p.options
	hasRoutes := o.Cluster != nil && o.Cluster.Port != 0
	hasGateways := o.Gateway != nil && o.Gateway.Port != 0
	extendsHub := o.JetStream != nil && strings.EqualFold(o.JetStream.ExtensionHint, "will_extend")
	return hasRoutes || hasGateways || extendsHub
}

// cluster returns the name of this server's cluster, or "" for a single server.
func (p *plan) cluster() string {
	o := p.options
	switch {
	case !p.isClustered():
		return ""
	case o.Cluster != nil && o.Cluster.Name != "":
		return o.Cluster.Name
	case o.Gateway != nil && o.Gateway.Name != "":
		return o.Gateway.Name
	}
	return o.Identity.Name
}

// yieldsTo reports whether a cluster that has applied a declaration may be another one with the same JetStream. Its
// servers are not asked for their agreement, so each side would undo the other's updates.
func (p *plan) yieldsTo(cluster string) bool {
	hasOtherClusters := p.isClustered() && (p.options.Gateway != nil || p.options.LeafNodes != nil)
	return hasOtherClusters && cluster != "" && cluster != p.cluster()
}
