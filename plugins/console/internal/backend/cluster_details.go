package backend

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxSubscriptions is the number of subscriptions above which those of a connection are listed only on request.
const maxSubscriptions = 1000

// namedServer returns the server that the parameter "server" names.
func namedServer(r *request) (serverRow, error) {
	servers, err := r.servers(0)
	if err != nil {
		return serverRow{}, err
	}
	i := slices.IndexFunc(servers, func(s serverRow) bool { return s.Server.Name == r.text("server") })
	if i < 0 {
		return serverRow{}, failure(http.StatusNotFound, "no server named %.100q responds", r.text("server"))
	}
	return servers[i], nil
}

// onlineServer is namedServer for a request that goes to that server. It also refuses any invalid parameter.
func onlineServer(r *request) (serverRow, error) {
	server, err := namedServer(r)
	switch {
	case err != nil:
		return server, err
	case r.problem != nil:
		return server, r.problem
	case server.Stats == nil:
		return server, failure(http.StatusNotFound, "server %q is offline", server.Server.Name)
	}
	return server, nil
}

// serverDetails is one server with its health check. An offline one has neither figures nor a check.
type serverDetails struct {
	serverRow
	Version  string   `json:"version,omitempty"`
	Health   *healthz `json:"health,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

func describeServer(r *request) (any, error) {
	server, err := namedServer(r)
	if err != nil {
		return nil, err
	}
	reports := askServers[healthz](r, []serverRow{server}, "HEALTHZ", struct{}{})
	details := serverDetails{serverRow: server, Version: askVersion(r, server), Warnings: warningsOf(reports)}
	if z := reports[0].data; reports[0].err == nil {
		details.Health = &healthz{Status: z.Status, Error: z.Error}
		details.Warnings = cut(z.warnings(), 0, rowsPerPage)
	}
	return details, nil
}

// describeAnyStream returns the entry of ACCOUNT.STREAM.LIST for one stream.
func describeAnyStream(r *request) (any, error) {
	account, stream := r.text("account"), r.name("stream")
	if account == "" {
		r.note(invalid("the account is missing"))
	}
	if !r.identity.System {
		return nil, errNotSystem
	}
	if r.problem != nil {
		return nil, r.problem
	}
	var response struct {
		api.Response
		Streams []json.RawMessage `json:"streams"`
	}
	request := map[string]string{"account": account, "stream": stream}
	if err := r.conn.JetStream(r, "ACCOUNT.STREAM.LIST", request, &response); err != nil {
		return nil, err
	}
	if len(response.Streams) != 1 {
		return nil, failure(http.StatusNotFound, "account %.100q has no stream %q", account, stream)
	}
	return response.Streams[0], nil
}

// connectionDetails is one open or recently closed connection.
type connectionDetails struct {
	connection
	TLSVersion string `json:"tls_version,omitempty"`
	TLSCipher  string `json:"tls_cipher_suite,omitempty"`
	List       []struct {
		Subject  string `json:"subject"`
		Queue    string `json:"qgroup,omitempty"`
		ID       string `json:"sid"`
		Messages int64  `json:"msgs"`
	} `json:"subscriptions_list_detail,omitempty"`
}

func describeConnection(r *request) (any, error) {
	id := r.number("cid")
	if id == 0 { // which would select all
		r.note(invalid("cid must be at least 1"))
	}
	server, err := onlineServer(r)
	if err != nil {
		return nil, err
	}
	c, err := askConnection(r, server, id, false)
	if err == nil && c.Subscriptions > 0 && (c.Subscriptions <= maxSubscriptions || r.text("subs") == "detail") {
		c, err = askConnection(r, server, id, true)
	}
	return c, err
}

func askConnection(r *request, server serverRow, id uint64, subscriptions bool) (*connectionDetails, error) {
	type detailed struct {
		Now         time.Time
		Connections []connectionDetails
	}
	options := map[string]any{"auth": true, "cid": id, "state": allConnections, "subscriptions_detail": subscriptions}
	z, err := askServer[detailed](r, server.Server.ID, "CONNZ", options)
	if err != nil {
		return nil, err
	}
	if len(z.Connections) == 0 {
		return nil, failure(http.StatusNotFound, "server %q has no connection %d", server.Server.Name, id)
	}
	z.Connections[0].locate(server, z.Now)
	return &z.Connections[0], nil
}
