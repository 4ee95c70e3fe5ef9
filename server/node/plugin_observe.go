package node

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host/observe"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/plugins/transforms"
)

// transformPrefix begins the plugin name of a transform.
const transformPrefix = "transform/"

// pluginLog is the server's log for drivers. It also keeps each plugin's latest lines.
type pluginLog struct {
	Logger
	node *Node
}

func (n *Node) pluginLog() pluginLog { return pluginLog{n.log, n} }

// PluginLine receives the lines of a plugin from plugins/host.
func (l pluginLog) PluginLine(plugin string, level slog.Level, text string) {
	l.node.pluginLines.Add(observe.LogLine{
		Time: l.node.clock.Now().UTC(), Plugin: plugin, Level: level.String(), Text: text,
	})
}

// observeEndpoints returns the requests for the status, the log lines, the samples and the quarantine of plugins.
func (p pluginControl) observeEndpoints() (all []system.Endpoint) {
	for _, verb := range observe.Verbs {
		all = append(all, system.About(verb, func(r observe.Request) (any, error) {
			switch {
			case r.Scope == observe.Cluster:
				return p.gather(p.ctx, verb, r)
			case r.Scope == "" && verb == observe.Status.Name():
				return p.monitor.Pluginz(), nil
			case r.Scope == "" && verb == observe.Quarantine.Name():
				return p.transforms.Quarantine(transformName(r))
			case r.Scope == "" || r.Scope == observe.Server:
				return p.report(verb, r)
			}
			return nil, fmt.Errorf("unknown scope %q, want %s or %s", r.Scope, observe.Server, observe.Cluster)
		}).Slowly())
	}
	return all
}

// maxTapID limits the length of a tap's ID.
const maxTapID = 64

// report serves a request about this server.
func (p pluginControl) report(verb string, r observe.Request) (report observe.Report, err error) {
	report = observe.Report{Server: p.broker.Name(), ID: p.broker.ID()}
	switch {
	case verb == observe.Status.Name():
		report.Plugins = p.status(r.Tenant)
	case r.Name == "":
		err = errors.New("a plugin name is required")
	case verb == observe.LogLines.Name():
		err = p.reportLogs(&report, r)
	case verb == observe.Quarantine.Name():
		p.reportQuarantine(&report, r)
	case r.Tap == "" || len(r.Tap) > maxTapID:
		err = fmt.Errorf("a tap needs an ID of 1 to %d bytes", maxTapID)
	default:
		r.Name = transformName(r)
		report.Samples, report.Found, err = p.transforms.Tap(r)
	}
	return report, err
}

// transformName returns the full name of the transform that a request names. A tenant may omit its account.
func transformName(r observe.Request) string { return observe.TransformName(r.Name, r.Tenant) }

// status lists the plugins and the deployed transforms, or only those of a tenant.
func (p pluginControl) status(tenant string) []observe.Plugin {
	var all []observe.Plugin
	for _, s := range p.stats() {
		all = append(all, observe.Plugin{
			Name: s.Name, Driver: s.Driver, Runtime: s.Runtime, Location: s.Location, State: s.State, Reason: s.Reason,
			Restarts: s.Restarts, Version: s.Version, SHA256: s.SHA256,
		})
	}
	for _, d := range p.transforms.Deployments() {
		row := observe.Plugin{
			Name: transformPrefix + d.Config.Name, Driver: d.Config.Driver, Runtime: "builtin", State: "running",
			SHA256: strings.TrimPrefix(d.Digest, "sha256:"),
		}
		if d.Digest != "" {
			row.Runtime, _ = d.Config.Artefact()
			row.State = "stopped" // unless it is in use
		}
		// Other plugins of the name are being prepared or closed.
		all = slices.DeleteFunc(all, func(used observe.Plugin) bool {
			if used.Name == row.Name && used.SHA256 == row.SHA256 {
				row = used
			}
			return used.Name == row.Name
		})
		row.Location = ""
		row.Deployed, row.Tenant = d.Version, d.Tenant
		all = append(all, row)
	}
	slices.SortStableFunc(all, func(a, b observe.Plugin) int { return strings.Compare(a.Name, b.Name) })
	all = ownedBy(tenant, all)
	p.addCounts(all, tenant)
	return all
}

// addCounts adds the times of the transforms among some plugins, and the counts of the deployed ones.
func (p pluginControl) addCounts(plugins []observe.Plugin, tenant string) {
	byName := make(map[string][]*observe.Plugin)
	for i := range plugins {
		byName[plugins[i].Name] = append(byName[plugins[i].Name], &plugins[i])
	}
	position := 0 // it counts only these plugins, so that it tells a tenant nothing about the others
	for _, u := range p.transforms.Usage() {
		for _, plugin := range byName[transformPrefix+u.Name] {
			position++
			p.addUsage(plugin, u, position, tenant)
		}
	}
}

func (p pluginControl) addUsage(plugin *observe.Plugin, u transforms.Usage, position int, tenant string) {
	plugin.MessageTime = u.VersionMessageTime.Nanoseconds()
	if plugin.Deployed == 0 {
		return
	}
	running, _ := p.transforms.InstalledVerdicts(u.Name) // none if it has been removed meanwhile
	plugin.Counts = &observe.Counts{
		Quarantined: u.Quarantined, Verdicts: u.Verdicts, VersionFailures: running.Failed, Recent: u.Recent,
		Rejection: (*observe.Quarantined)(p.transforms.LatestRejection(u.Name, tenant)),
	}
	plugin.Use = &observe.Use{
		Hooks: strings.Fields(u.Hooks), Subjects: strings.Fields(u.Subjects), Position: position,
		CallTime: u.VersionCallTime.Nanoseconds(),
	}
}

// ownedBy removes the plugins that are not the tenant's, unless that is empty.
func ownedBy(tenant string, all []observe.Plugin) []observe.Plugin {
	return slices.DeleteFunc(all, func(row observe.Plugin) bool { return tenant != "" && row.Tenant != tenant })
}

// reportLogs adds the log lines of the plugin that a request names.
func (p pluginControl) reportLogs(report *observe.Report, r observe.Request) error {
	names := slices.DeleteFunc(p.loggedNames(r), func(name string) bool { return !p.knows(name) })
	if len(names) > 1 {
		return fmt.Errorf("%q is ambiguous, use one of: %s", r.Name, strings.Join(names, ", "))
	}
	if len(names) == 1 {
		report.Found = true
		report.Lines, report.Cursor, report.Lost = p.pluginLines.After(names[0], r.After[report.ID])
	}
	return nil
}

// loggedNames returns the plugins that a request may mean.
func (p pluginControl) loggedNames(r observe.Request) []string {
	if r.Tenant == "" {
		return []string{r.Name, transformPrefix + r.Name, "auth/" + r.Name, "storage/" + r.Name}
	}
	name := transformName(r)
	nested := strings.Contains(strings.TrimPrefix(name, r.Tenant+"/"), "/") // could be another account's
	if nested || slices.ContainsFunc(p.Options().Transforms, func(t *config.Transform) bool { return t.Name == name }) {
		return nil
	}
	return []string{transformPrefix + name}
}

// knows reports whether a plugin or a transform is in use, or has left log lines.
func (p pluginControl) knows(name string) bool {
	for _, plugin := range p.plugins.InUse() {
		if plugin.Name == name {
			return true
		}
	}
	for _, u := range p.transforms.Usage() {
		if transformPrefix+u.Name == name {
			return true
		}
	}
	return p.pluginLines.Has(name)
}
