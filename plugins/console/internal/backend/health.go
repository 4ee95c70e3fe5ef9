package backend

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// The states of a cluster.
const (
	statusHealthy   = "healthy"
	statusUnhealthy = "unhealthy"
	// statusUnknown means that nothing has failed, but a check could not be made.
	statusUnknown = "unknown"
	// statusResponding means that all servers that respond are healthy. Only a meta group knows which are missing.
	statusResponding = "responding"
)

// maxNamed is the number of servers or streams that one problem names, and of the warnings in a response.
const maxNamed = 3

// clusterHealth is what the system account can find out about all servers and streams.
type clusterHealth struct {
	Status string `json:"status"`
	Online int    `json:"online"`
	// Problems have failed, Unchecked could not be checked, and Warnings do not affect the status.
	Problems  []string `json:"problems,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"`
	Warnings  []string `json:"warnings,omitempty"`
}

// healthz is the part of a response to HEALTHZ that the console shows.
type healthz struct {
	Status   string `json:"status"`
	Error    string `json:"error,omitempty"`
	Warnings []struct {
		Error string `json:"error"`
	} `json:"warnings,omitempty"`
	MissingStores []struct {
		Store string `json:"store"`
	} `json:"missing_stores,omitempty"`
	AbsentPlugins []struct {
		Name   string `json:"name"`
		Reason string `json:"reason"`
	} `json:"absent_plugins,omitempty"`
}

func (z *healthz) warnings() (texts []string) {
	for _, missing := range z.MissingStores {
		texts = append(texts, fmt.Sprintf("the store %s holds data but is not configured", missing.Store))
	}
	for _, plugin := range z.AbsentPlugins {
		texts = append(texts, fmt.Sprintf("the plugin %s is absent: %s", plugin.Name, plugin.Reason))
	}
	for _, warning := range z.Warnings {
		texts = append(texts, warning.Error)
	}
	return texts
}

func describeHealth(r *request) (any, error) {
	servers, err := r.servers(0)
	if err != nil {
		return nil, err
	}
	online := slices.DeleteFunc(slices.Clone(servers), func(s serverRow) bool { return s.Stats == nil })
	h := &clusterHealth{Online: len(online)}
	h.checkMembers(servers)
	h.checkStreams(r, online)
	h.checkServers(r, online)
	h.checkTransfers(r, online)
	switch {
	case len(h.Problems) > 0:
		h.Status = statusUnhealthy
	case len(h.Unchecked) > 0 || len(online) == 0:
		h.Status = statusUnknown
	case !knowsMembers(online):
		h.Status = statusResponding
	default:
		h.Status = statusHealthy
	}
	h.Warnings = cut(h.Warnings, 0, maxNamed)
	return h, nil
}

// knowsMembers reports whether a server that has died would be missed.
func knowsMembers(online []serverRow) bool {
	if len(online) == 1 && online[0].Server.Cluster == "" {
		return true
	}
	return !slices.ContainsFunc(online, func(s serverRow) bool { return s.Stats.JetStream.Meta.Leader == "" })
}

func (h *clusterHealth) checkMembers(servers []serverRow) {
	var offline []string
	expected := 0
	for _, s := range servers {
		if s.Stats == nil {
			offline = append(offline, s.Server.Name)
		} else {
			expected = max(expected, s.Stats.expected())
		}
	}
	switch {
	case len(offline) > 0:
		h.Problems = append(h.Problems, "Offline servers: "+someOf(offline, len(offline)))
	case h.Online < expected:
		h.Problems = append(h.Problems, fmt.Sprintf("Only %d of %d servers respond", h.Online, expected))
	}
}

// checkStreams finds the streams with an offline server. No server's own check covers one whose servers are all gone.
func (h *clusterHealth) checkStreams(r *request, online []serverRow) {
	domain := r.domain(online)
	clustered := func(s serverRow) bool {
		return s.Server.Domain == domain && s.Stats.JetStream.Meta.Leader != ""
	}
	if !slices.ContainsFunc(online, clustered) {
		return
	}
	var response struct {
		api.Response
		api.Page
		Streams []struct{ Account, Name string } `json:"streams"`
	}
	request := map[string]any{"offline": true, "limit": maxNamed}
	if err := r.conn.JetStream(r, "ACCOUNT.STREAM.LIST", request, &response); err != nil {
		h.Unchecked = append(h.Unchecked, "Streams: "+err.Error())
		return
	}
	var names []string
	for _, s := range response.Streams {
		names = append(names, s.Account+" > "+s.Name)
	}
	if response.Total > 0 {
		h.Problems = append(h.Problems, "Streams with an offline server: "+someOf(names, response.Total))
	}
}

func (h *clusterHealth) checkServers(r *request, online []serverRow) {
	reports := askServers[healthz](r, online, "HEALTHZ", struct{}{})
	h.Unchecked = append(h.Unchecked, warningsOf(reports)...)
	for _, report := range reports {
		prefix := "Server " + report.server.Server.Name + ": "
		if report.err == nil && report.data.Status != "ok" {
			h.Problems = append(h.Problems, prefix+report.data.Error)
		}
		for _, warning := range report.data.warnings() {
			h.Warnings = append(h.Warnings, prefix+warning)
		}
	}
}

// someOf lists the first of total names.
func someOf(names []string, total int) string {
	names = cut(names, 0, maxNamed)
	if total > len(names) {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), total-len(names))
	}
	return strings.Join(names, ", ")
}
