package backend

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	deploy "github.com/trellismq/trellis/internal/deploy/api"
	"github.com/trellismq/trellis/internal/deploy/client"
	"github.com/trellismq/trellis/internal/observe"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// transformCounts are those of a transform in TRANSFORMZ, on one server or on all.
type transformCounts struct {
	Quarantined uint64            `json:"quarantined"`
	Verdicts    map[string]uint64 `json:"verdicts"`
}

func (c *transformCounts) add(other *transformCounts) {
	c.Quarantined += other.Quarantined
	for verdict, n := range other.Verdicts {
		c.Verdicts[verdict] += n
	}
}

type transformz struct {
	Transforms []struct {
		Name   string `json:"name"`
		Driver string `json:"driver"`
		transformCounts
	} `json:"transforms"`
}

// transformRow is a deployed transform, or one of the configuration. Only the system account gets its counts.
type transformRow struct {
	Name    string           `json:"name"`
	Owner   string           `json:"owner,omitempty"`
	Driver  string           `json:"driver,omitempty"`
	Current *deploy.Version  `json:"current,omitempty"`
	Counts  *transformCounts `json:"counts,omitempty"`
}

// fullName is the name of a transform in monitoring.
func fullName(owner, name string) string {
	if owner == "" {
		return name
	}
	return owner + "/" + name
}

// askAll sends the same request to all servers. For a tenant it sends none.
func askAll[D any](r *request, verb string, body any) ([]report[D], error) {
	if !r.identity.System {
		return nil, nil
	}
	servers, err := r.servers(rosterLifetime)
	return askServers[D](r, servers, verb, func(int) any { return body }), err
}

func listTransforms(r *request) (any, error) {
	offset := r.offset()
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
		for _, t := range report.data.Transforms {
			row := cmp.Or(byName[t.Name], &transformRow{Name: t.Name})
			row.Driver = t.Driver
			row.Counts = cmp.Or(row.Counts, &transformCounts{Verdicts: make(map[string]uint64)})
			row.Counts.add(&t.transformCounts)
			byName[t.Name] = row
		}
	}
	page := list[*transformRow]{Total: len(byName), Rows: []*transformRow{}, Warnings: warnings}
	for _, name := range cut(slices.Sorted(maps.Keys(byName)), offset, rowsPerPage) {
		page.Rows = append(page.Rows, byName[name])
	}
	return page, nil
}

// transformOnServer is what one server runs under a transform's name.
type transformOnServer struct {
	Server string           `json:"server"`
	Plugin *observe.Plugin  `json:"plugin,omitempty"`
	Counts *transformCounts `json:"counts,omitempty"`
	Error  string           `json:"error,omitempty"`
}

type transformDocument struct {
	// Deployment is nil for a transform of the configuration.
	Deployment *deploy.Deployment  `json:"deployment,omitempty"`
	Servers    []transformOnServer `json:"servers"`
}

func describeTransform(r *request) (any, error) {
	name := fullName(r.text("owner"), r.text("name"))
	history, err := client.New(r.conn.NATS()).History(r, deploy.Request{Name: r.text("name"), Owner: r.text("owner")})
	if err != nil && (!r.identity.System || statusOf(err) == http.StatusForbidden) {
		return nil, err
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
	status := func(int) any { return observe.Request{Scope: observe.Server} }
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
			row.Counts = &t.transformCounts
		}
	}
	for _, p := range plugins.data.Plugins {
		if p.Name == "transform/"+name {
			row.Plugin = &p
		}
	}
	return row
}

// quarantined is an entry of PLUGIN.QUARANTINE.
type quarantined struct {
	Time                                time.Time
	Reason, On, Account, Subject, Reply string
	Header, Payload                     []byte
}

type quarantineRow struct {
	*message
	Server  string `json:"server"`
	Account string `json:"account,omitempty"`
	On      string `json:"on"`
	Reason  string `json:"reason"`
}

// listQuarantine lists the messages on which a transform has failed, the newest first.
func listQuarantine(r *request) (any, error) {
	offset := r.offset()
	if !r.identity.System {
		r.note(errNotSystem)
	}
	if r.problem != nil {
		return nil, r.problem
	}
	request := observe.Named{Name: fullName(r.text("owner"), r.text("name"))}
	reports, err := askAll[[]quarantined](r, admin.PluginQuarantine.Name(), request)
	var rows []quarantineRow
	for _, report := range reports {
		for _, q := range report.data {
			failed := api.StoredMsg{Time: q.Time, Subject: q.Subject, Header: q.Header, Data: q.Payload}
			m := newMessage(&failed, previewSize)
			m.Reply = q.Reply
			rows = append(rows, quarantineRow{m, report.server.Server.Name, q.Account, q.On, q.Reason})
		}
	}
	slices.SortStableFunc(rows, func(a, b quarantineRow) int { return b.Time.Compare(a.Time) })
	page := list[quarantineRow]{Total: len(rows), Rows: cut(rows, offset, rowsPerPage), Warnings: warningsOf(reports)}
	return page, err
}
