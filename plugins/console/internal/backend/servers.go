package backend

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
)

const (
	// stragglerTimeout is how long the other servers may take after the first has responded.
	stragglerTimeout = 2 * time.Second
	// leafTimeout is how long the servers behind a leaf node connection may take, whose number may be unknown.
	leafTimeout = 500 * time.Millisecond
	// serverTimeout is how long one server may take for a request.
	serverTimeout = 5 * time.Second
	// rosterLifetime is how long the list of servers is reused by the views that ask each of them.
	rosterLifetime = 10 * time.Second
)

var (
	errNotSystem = failure(http.StatusForbidden, "this needs a user of the system account")
	errOffline   = errors.New("offline")
	// errUnserved is followed by the request's verb.
	errUnserved = errors.New("offline, or its version does not serve")
)

// serverRow is a server's response to STATSZ, or only the name of one that is offline.
type serverRow struct {
	Server struct {
		Name      string   `json:"name"`
		ID        string   `json:"id,omitempty"`
		Cluster   string   `json:"cluster,omitempty"`
		Domain    string   `json:"domain,omitempty"`
		Version   string   `json:"ver,omitempty"`
		Tags      []string `json:"tags,omitempty"`
		JetStream bool     `json:"jetstream,omitempty"`
		Time      string   `json:"time,omitempty"`
	} `json:"server"`
	Stats *serverStats `json:"statsz,omitempty"`
}

type serverStats struct {
	Start         time.Time `json:"start"`
	Memory        int64     `json:"mem"`
	CPU           float64   `json:"cpu"`
	Connections   int       `json:"connections"`
	SlowConsumers int64     `json:"slow_consumers"`
	Sent          traffic   `json:"sent"`
	Received      traffic   `json:"received"`
	ToClients     traffic   `json:"sent_to_clients"`
	FromClients   traffic   `json:"received_from_clients"`
	ActiveServers int       `json:"active_servers"`
	JetStream     struct {
		Stats *struct {
			Memory  uint64 `json:"memory"`
			Storage uint64 `json:"storage"`
		} `json:"stats,omitempty"`
		Meta struct {
			Leader   string `json:"leader,omitempty"`
			Replicas []struct {
				Name    string `json:"name"`
				Offline bool   `json:"offline,omitempty"`
			} `json:"replicas,omitempty"`
		} `json:"meta"`
	} `json:"jetstream"`
}

type traffic struct {
	Messages int64 `json:"msgs"`
}

// expected returns the number of servers that this one takes to be online.
func (s *serverStats) expected() int {
	members := 1
	for _, peer := range s.JetStream.Meta.Replicas {
		if !peer.Offline {
			members++
		}
	}
	return max(members, s.ActiveServers)
}

// roster is the latest list of servers that a session has seen.
type roster struct {
	mu      sync.Mutex
	servers []serverRow // guarded by mu, and never modified
	at      time.Time   // guarded by mu
}

// servers returns the servers by name, as of at most maxAge ago.
func (r *request) servers(maxAge time.Duration) ([]serverRow, error) {
	if !r.identity.System { // nobody would respond
		return nil, errNotSystem
	}
	r.roster.mu.Lock()
	defer r.roster.mu.Unlock()
	if time.Since(r.roster.at) >= maxAge {
		servers, err := pingServers(r)
		if err != nil {
			return nil, err
		}
		r.roster.servers = addOffline(servers)
		r.roster.at = time.Now()
	}
	return r.roster.servers, nil
}

// pingServers waits for as many servers as any of them knows, and a little longer if there are leaf nodes.
func pingServers(r *request) (servers []serverRow, err error) {
	ctx, cancel := context.WithCancel(r)
	defer cancel()
	expected, lingers := 0, r.host.HasSystemLeafNodes()
	err = r.conn.Gather(ctx, "$SYS.REQ.SERVER.PING", func(m *nats.Msg) bool {
		var row serverRow
		if json.Unmarshal(m.Data, &row) != nil || row.Stats == nil || checkName("server", row.Server.ID) != nil {
			return true
		}
		if len(servers) == 0 {
			time.AfterFunc(stragglerTimeout, cancel)
		}
		servers = append(servers, row)
		expected = max(expected, row.Stats.expected())
		if lingers && len(servers) == expected {
			time.AfterFunc(leafTimeout, cancel)
		}
		return lingers || len(servers) < expected
	})
	if errors.Is(err, context.Canceled) && r.Err() == nil {
		err = nil
	}
	return servers, err
}

// addOffline adds the members of meta groups that have not responded, and sorts the list.
func addOffline(servers []serverRow) []serverRow {
	for _, online := range slices.Clone(servers) {
		for _, peer := range online.Stats.JetStream.Meta.Replicas {
			if !slices.ContainsFunc(servers, func(s serverRow) bool { return s.Server.Name == peer.Name }) {
				var offline serverRow
				offline.Server.Name = peer.Name
				servers = append(servers, offline)
			}
		}
	}
	slices.SortFunc(servers, func(a, b serverRow) int { return cmp.Compare(a.Server.Name, b.Server.Name) })
	return servers
}

// listedServer is a row of a serverList. It has the stores and the version only if the parameters "stores" and
// "versions" ask for them.
type listedServer struct {
	serverRow
	serverStores
	Version string `json:"version,omitempty"`
}

// askVersion returns a server's version of Trellis, or "" if it does not tell. That in STATSZ is nats-server's.
func askVersion(r *request, server serverRow) string {
	if server.Stats == nil {
		return ""
	}
	build, _ := askServer[buildinfo.Build](r, server.Server.ID, admin.Build.Name(), struct{}{})
	return build.Version
}

// serverList is a page of servers, with totals over all of them, and the meta leader of the session's domain.
type serverList struct {
	list[listedServer]
	Online      int    `json:"online"`
	Connections int    `json:"connections"`
	MetaLeader  string `json:"meta_leader,omitempty"`
	HasMeta     bool   `json:"has_meta"`
}

func listServers(r *request) (any, error) {
	offset := r.offset()
	if r.problem != nil {
		return nil, r.problem
	}
	servers, err := r.servers(0)
	shown := cut(servers, offset, rowsPerPage)
	withStores := r.text("stores") == "true"
	withVersions := r.text("versions") == "true"
	rows := inParallel(len(shown), func(i int) listedServer {
		row := listedServer{serverRow: shown[i]}
		if withStores {
			row.serverStores = askStores(r, shown[i])
		}
		if withVersions {
			row.Version = askVersion(r, shown[i])
		}
		return row
	})
	page := serverList{Total: len(servers), Rows: rows}
	domain := r.domain(servers)
	for _, s := range servers {
		if s.Stats == nil {
			continue
		}
		meta := &s.Stats.JetStream.Meta
		page.Online++
		page.Connections += s.Stats.Connections
		if s.Server.Domain != domain {
			continue
		}
		page.HasMeta = page.HasMeta || len(meta.Replicas) > 0
		if meta.Leader == s.Server.Name {
			page.MetaLeader = cmp.Or(page.MetaLeader, meta.Leader)
		}
	}
	return page, err
}

// domain returns the JetStream domain that the session's requests go to.
func (s *session) domain(servers []serverRow) string {
	if s.conn.Domain() != "" {
		return s.conn.Domain()
	}
	for _, row := range servers {
		if row.Server.ID == s.conn.NATS().ConnectedServerId() {
			return row.Server.Domain
		}
	}
	return ""
}

// report is one server's response to a request.
type report[D any] struct {
	server serverRow
	data   D
	err    error
}

// askOnline calls ask for each server that is online, with its index and its ID.
func askOnline[D any](servers []serverRow, ask func(i int, id string) (D, error)) []report[D] {
	return inParallel(len(servers), func(i int) report[D] {
		if servers[i].Stats == nil {
			return report[D]{server: servers[i], err: errOffline}
		}
		data, err := ask(i, servers[i].Server.ID)
		return report[D]{servers[i], data, err}
	})
}

// askServers sends the same request to each server.
func askServers[D any](r *request, servers []serverRow, verb string, body any) []report[D] {
	return askOnline(servers, func(_ int, id string) (D, error) { return askServer[D](r, id, verb, body) })
}

func askServer[D any](r *request, id, verb string, body any) (D, error) {
	return askWithin[D](r, serverTimeout, serverSubject(id, verb), verb, body)
}

func serverSubject(id, verb string) string { return "$SYS.REQ.SERVER." + id + "." + verb }

// askWithin sends an administrative request, and returns the data of its response.
func askWithin[D any](r *request, timeout time.Duration, subject, verb string, body any) (D, error) {
	ctx, cancel := context.WithTimeoutCause(r, timeout, userconn.ErrTimeout)
	defer cancel()
	var response struct {
		Data  D
		Error *struct{ Description string }
	}
	err := r.conn.Call(ctx, subject, body, &response)
	switch {
	case errors.Is(err, userconn.ErrNoResponders):
		err = fmt.Errorf("%w %s", errUnserved, verb)
	case err == nil && response.Error != nil:
		err = errors.New(response.Error.Description)
	}
	return response.Data, err
}

// warningsOf describes the reports that have failed.
func warningsOf[D any](reports []report[D]) (warnings []string) {
	for _, r := range reports {
		if r.err != nil {
			warnings = append(warnings, fmt.Sprintf("Server %s: %v", r.server.Server.Name, r.err))
		}
	}
	return warnings
}
