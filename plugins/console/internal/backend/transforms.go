package backend

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	deploy "github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/host/observe"
)

type transformz struct {
	Now        time.Time `json:"now"`
	Transforms []struct {
		Name   string `json:"name"`
		Driver string `json:"driver"`
		observe.Counts
		observe.Use
		// VersionCallTime is missing until the running version has been called.
		VersionCallTime int64 `json:"version_call_time"`
	} `json:"transforms"`
}

// transformRow is a deployed transform, or one of the configuration.
type transformRow struct {
	Name    string          `json:"name"`
	Owner   string          `json:"owner,omitempty"`
	Driver  string          `json:"driver,omitempty"`
	Current *deploy.Version `json:"current,omitempty"`
	Counts  *observe.Counts `json:"counts,omitempty"`
	// Servers are those that run it. For the system account they lack the plugin, which is in the server's /pluginz.
	Servers []transformOnServer `json:"servers,omitempty"`
}

// fullName is the name of a transform in monitoring.
func fullName(owner, name string) string {
	if owner == "" {
		return name
	}
	return owner + "/" + name
}

// askAll sends the same request to the chosen server, or to all. For a tenant it sends none.
func askAll[D any](r *request, verb string, body any) ([]report[D], error) {
	if !r.identity.System {
		return nil, nil
	}
	servers, err := serversInScope(r)
	return askServers[D](r, servers, verb, body), err
}

// askAsTenant sends a request of package observe in the user's own account.
func askAsTenant(r *request, verb string, body observe.Request) (*observe.Response, error) {
	response, err := askWithin[observe.Response](r, serverTimeout, observe.TenantPrefix+verb, verb, body)
	return &response, err
}

// tenantStatus returns what each server runs for a tenant. Without it the pages only lack counts, so a failure is a
// warning.
func tenantStatus(r *request) (reports []observe.Report, warnings []string) {
	status, err := askAsTenant(r, observe.Status.Name(), observe.Request{})
	if err != nil {
		return nil, []string{"The counts are unknown: " + err.Error()}
	}
	for _, s := range status.Servers {
		switch {
		case s.Error != "":
			warnings = append(warnings, "Server "+s.Server+": "+s.Error)
		case slices.ContainsFunc(s.Plugins, func(p observe.Plugin) bool { return p.Counts == nil }):
			warnings = append(warnings, "Server "+s.Server+": its version reports no counts")
		}
	}
	return status.Servers, warnings
}

// add adds a server that has counts.
func (t *transformRow) add(s transformOnServer) {
	t.Servers = append(t.Servers, s)
	t.Counts = cmp.Or(t.Counts, new(observe.Counts))
	t.Counts.Quarantined += s.Counts.Quarantined
	t.Counts.Verdicts.Add(s.Counts.Verdicts)
}

// addTenantCounts adds the counts of all servers to a tenant's rows.
func addTenantCounts(r *request, byName map[string]*transformRow) (warnings []string) {
	reports, warnings := tenantStatus(r)
	now := time.Now() // the reports have no time
	for _, report := range reports {
		for _, p := range report.Plugins {
			if row := byName[observe.TransformName(p.Name, "")]; row != nil && p.Counts != nil {
				row.Driver = p.Driver
				row.add(transformOnServer{Server: report.Server, Now: now, Plugin: &p, Counts: p.Counts, Use: p.Use})
			}
		}
	}
	return warnings
}

// listTransforms lists transforms by name. With the parameter "all" it lists them on one page.
func listTransforms(r *request) (any, error) {
	offset, limit := r.offset(), rowsPerPage
	if r.problem != nil {
		return nil, r.problem
	}
	reports, err := askAll[transformz](r, admin.Transformz.Name(), struct{}{})
	if err != nil {
		return nil, err
	}
	warnings := warningsOf(reports)
	deployments, err := client.New(r.conn.NATS()).List(r, deploy.Request{})
	if err != nil && !r.identity.System {
		return nil, err
	}
	if unlessDisabled(err) != nil {
		warnings = append(warnings, "Deployments: "+err.Error())
	}
	byName := make(map[string]*transformRow)
	for _, d := range deployments {
		byName[fullName(d.Owner, d.Name)] = &transformRow{Name: d.Name, Owner: d.Owner, Current: d.Current}
	}
	for _, report := range reports {
		for i, t := range report.data.Transforms {
			t.Position = i + 1
			t.CallTime = cmp.Or(t.VersionCallTime, t.CallTime)
			row := cmp.Or(byName[t.Name], &transformRow{Name: t.Name})
			row.Driver = t.Driver
			row.add(transformOnServer{
				Server: report.server.Server.Name, Now: report.data.Now, Counts: &t.Counts, Use: &t.Use,
			})
			byName[t.Name] = row
		}
	}
	if !r.identity.System {
		warnings = addTenantCounts(r, byName)
	}
	if r.text("all") == "true" {
		limit = len(byName)
	}
	page := list[*transformRow]{Total: len(byName), Rows: []*transformRow{}, Warnings: warnings}
	for _, name := range cut(slices.Sorted(maps.Keys(byName)), offset, limit) {
		page.Rows = append(page.Rows, byName[name])
	}
	return page, nil
}

// transformOnServer is what one server runs under a transform's name.
type transformOnServer struct {
	Server string          `json:"server"`
	Plugin *observe.Plugin `json:"plugin,omitempty"`
	Counts *observe.Counts `json:"counts,omitempty"`
	Use    *observe.Use    `json:"use,omitempty"`
	Now    time.Time       `json:"now,omitzero"`
	Error  string          `json:"error,omitempty"`
}

type transformDocument struct {
	// Deployment is nil for a transform of the configuration.
	Deployment *deploy.Deployment  `json:"deployment,omitempty"`
	Servers    []transformOnServer `json:"servers"`
	Warnings   []string            `json:"warnings,omitempty"`
}

func describeTransform(r *request) (any, error) {
	name := fullName(r.text("owner"), r.text("name"))
	history, err := client.New(r.conn.NATS()).History(r, deploy.Request{Name: r.text("name"), Owner: r.text("owner")})
	if err != nil && (!r.identity.System || statusOf(err) == http.StatusForbidden) {
		return nil, err
	}
	if !r.identity.System {
		return describeTenantTransform(r, history), nil
	}
	counts, countsErr := askAll[transformz](r, admin.Transformz.Name(), struct{}{})
	if countsErr != nil {
		return nil, countsErr
	}
	document := transformDocument{Deployment: history, Servers: []transformOnServer{}}
	found := history != nil
	servers := make([]serverRow, len(counts))
	for i := range counts {
		servers[i] = counts[i].server
	}
	status := observe.Request{Scope: observe.Server}
	for i, plugins := range askServers[observe.Report](r, servers, observe.Status.Name(), status) {
		row := describeOnServer(name, counts[i], plugins)
		found = found || row.Counts != nil
		document.Servers = append(document.Servers, row)
	}
	if !found {
		return nil, cmp.Or(unlessDisabled(err), failure(http.StatusNotFound, "there is no transform %.100q", name))
	}
	return document, nil
}

func describeTenantTransform(r *request, history *deploy.Deployment) transformDocument {
	reports, warnings := tenantStatus(r)
	document := transformDocument{Deployment: history, Servers: []transformOnServer{}, Warnings: warnings}
	for _, report := range reports {
		row := transformOnServer{Server: report.Server, Error: report.Error}
		row.Plugin = pluginOf(report, fullName(history.Owner, history.Name))
		if row.Plugin != nil {
			row.Counts = row.Plugin.Counts
		}
		document.Servers = append(document.Servers, row)
	}
	return document
}

// pluginOf returns the plugin of a transform in a report, or nil.
func pluginOf(report observe.Report, name string) *observe.Plugin {
	for _, p := range slices.Backward(report.Plugins) {
		if p.Name == "transform/"+name {
			return &p
		}
	}
	return nil
}

func unlessDisabled(err error) error {
	if errors.Is(err, client.ErrDisabled) {
		return nil
	}
	return err
}

func describeOnServer(name string, counts report[transformz], plugins report[observe.Report]) transformOnServer {
	row := transformOnServer{Server: counts.server.Server.Name}
	if err := cmp.Or(counts.err, plugins.err); err != nil {
		row.Error = err.Error()
	}
	for _, t := range counts.data.Transforms {
		if t.Name == name {
			row.Counts = &t.Counts
		}
	}
	row.Plugin = pluginOf(plugins.data, name)
	return row
}
