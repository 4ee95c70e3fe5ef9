package backend

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/console/internal/history"
	"github.com/trellismq/trellis/plugins/host/observe"
)

// freshRoster is the age of the list of servers that a page's first request accepts. Its others reuse that list.
const freshRoster = time.Second

// monitoringVerbs has the request that returns the document of a monitoring endpoint, by the endpoint's path.
var monitoringVerbs = map[string]string{
	"varz":            "VARZ",
	"routez":          "ROUTEZ",
	"gatewayz":        "GATEWAYZ",
	"leafz":           "LEAFZ",
	"buildz":          admin.Build.Name(),
	"storez":          admin.Storez.Name(),
	"pluginz":         observe.Status.Name(),
	"console/history": history.Read.Name(),
}

// serverDocument is one server's response, or why there is none.
type serverDocument struct {
	Server  string          `json:"server"`
	Offline bool            `json:"offline,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`
	Error   string          `json:"error,omitempty"`
}

// serverDocuments has the documents of the chosen servers, and the names of all.
type serverDocuments struct {
	Names   []string         `json:"names"`
	Reports []serverDocument `json:"reports"`
}

// chosenServers returns the servers that the parameter "server" names, or all if it is not set.
func chosenServers(r *request, all []serverRow) ([]serverRow, error) {
	name := r.text("server")
	if name == "" {
		return all, nil
	}
	chosen := slices.DeleteFunc(slices.Clone(all), func(s serverRow) bool { return s.Server.Name != name })
	if len(chosen) == 0 {
		return nil, failure(http.StatusNotFound, "no server named %.100q responds", name)
	}
	return chosen, nil
}

// serversInScope is chosenServers for a recent list of servers. It also refuses any invalid parameter.
func serversInScope(r *request) ([]serverRow, error) {
	if r.problem != nil {
		return nil, r.problem
	}
	all, err := r.servers(rosterLifetime)
	if err != nil {
		return nil, err
	}
	return chosenServers(r, all)
}

// readFromEach returns what the monitoring port of each chosen server has at the path in the parameter "endpoint".
func readFromEach(r *request) (any, error) {
	endpoint, options := r.text("endpoint"), any(struct{}{})
	offset, limit := r.offset(), int(min(r.number("limit"), maxSorted))
	maxAge := rosterLifetime
	switch endpoint {
	case "varz":
		maxAge = freshRoster
	case "console/history":
		options = history.Request{Seconds: int(r.number("seconds"))}
	}
	if monitoringVerbs[endpoint] == "" {
		r.note(invalid("there is no endpoint %.40q", endpoint))
	}
	if r.problem != nil {
		return nil, r.problem
	}
	all, err := r.servers(maxAge)
	if err != nil {
		return nil, err
	}
	chosen, err := chosenServers(r, all)
	if err != nil {
		return nil, err
	}
	var documents serverDocuments
	for _, s := range all {
		documents.Names = append(documents.Names, s.Server.Name)
	}
	for _, report := range askServers[json.RawMessage](r, chosen, monitoringVerbs[endpoint], options) {
		d := serverDocument{Server: report.server.Server.Name, Offline: report.server.Stats == nil, Data: report.data}
		if report.err == nil && endpoint == "leafz" {
			d.Data, report.err = cutLeafs(d.Data, offset, limit)
		}
		if report.err != nil {
			d.Data, d.Error = nil, report.err.Error()
		}
		documents.Reports = append(documents.Reports, d)
	}
	return documents, nil
}

// cutLeafs keeps one page of a response to LEAFZ. Unlike the endpoint, that request has no pages.
func cutLeafs(document json.RawMessage, offset, limit int) (json.RawMessage, error) {
	var z struct {
		Now     string            `json:"now"`
		Total   int               `json:"leafnodes"`
		Leafs   []json.RawMessage `json:"leafs"`
		Remotes json.RawMessage   `json:"remotes,omitempty"`
	}
	if err := json.Unmarshal(document, &z); err != nil {
		return nil, err
	}
	z.Leafs = cut(z.Leafs, offset, limit)
	return json.Marshal(z)
}
