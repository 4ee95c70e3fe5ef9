package observe

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Plugin is a plugin or a deployed transform on one server. Its JSON is a part of that in /pluginz, so the document of
// a server that knows no scopes reads as a [Report].
type Plugin struct {
	Name     string `json:"name"` // with the contract's prefix
	Driver   string `json:"driver"`
	Runtime  string `json:"runtime"`
	Location string `json:"location,omitempty"`
	State    string `json:"state"`
	Reason   string `json:"reason,omitempty"`
	Restarts uint64 `json:"restarts"`
	// Version is the one in the manifest.
	Version string `json:"version,omitempty"`
	SHA256  string `json:"sha256,omitempty"`
	// Deployed is the number of the deployed version, or 0 for a plugin of the configuration.
	Deployed uint64 `json:"deployed,omitempty"`
	Tenant   string `json:"tenant,omitempty"`
	// MessageTime is the mean time in nanoseconds that the running version of a transform takes for a message. It is 0
	// until one has been measured.
	MessageTime int64 `json:"message_time,omitempty"`
	// Counts and Use are set for a deployed transform.
	Counts *Counts `json:"counts,omitempty"`
	Use    *Use    `json:"use,omitempty"`
}

// Use says where a deployed transform runs, and how long that takes.
type Use struct {
	Hooks    []string `json:"hooks"`
	Subjects []string `json:"subjects"`
	// Position is its place in the pipeline, among the transforms of the same report. The first has 1.
	Position int `json:"position"`
	// CallTime is the mean time in nanoseconds of a call of the running version, or 0.
	CallTime int64 `json:"call_time"`
}

// Counts are those of a transform on one server. They start with the server, and run on across versions.
type Counts struct {
	Quarantined uint64   `json:"quarantined"`
	Verdicts    Verdicts `json:"verdicts"`
	// VersionFailures counts the failed messages of the running version alone.
	VersionFailures uint64 `json:"version_failures"`
	Recent          Recent `json:"recent,omitzero"`
	// Rejection is the latest rejected message, without its payload, if the requester may see it.
	Rejection *Quarantined `json:"rejection,omitempty"`
}

// shortDigest is the number of hexadecimal digits that name a digest in a warning.
const shortDigest = 12

// build describes what must be the same on all servers.
func (p *Plugin) build() string {
	var parts []string
	if p.Deployed > 0 {
		parts = append(parts, fmt.Sprintf("deployed version %d", p.Deployed))
	}
	if p.Version != "" {
		parts = append(parts, Text(p.Version))
	}
	if p.SHA256 != "" {
		parts = append(parts, "sha256:"+p.SHA256[:min(len(p.SHA256), shortDigest)])
	}
	if len(parts) == 0 {
		return "an unknown version"
	}
	return strings.Join(parts, " ")
}

// Warnings returns a line for each server without a report, and for each plugin that differs between the others.
func (r *Response) Warnings() (warnings []string) {
	names := make(map[string]bool)
	for _, s := range r.Servers {
		if s.Error != "" {
			warnings = append(warnings, fmt.Sprintf("server %s: %s", Text(s.Server), Text(s.Error)))
		}
		for _, p := range s.Plugins {
			names[p.Name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		servers := r.serversByBuild(name)
		if len(servers) < 2 {
			continue
		}
		var groups []string
		for _, build := range slices.Sorted(maps.Keys(servers)) {
			groups = append(groups, build+" on "+strings.Join(servers[build], ", "))
		}
		warnings = append(warnings, Text(name)+" differs between servers: "+strings.Join(groups, "; "))
	}
	return warnings
}

// serversByBuild groups the servers by what they run under a name. During a change, a server runs two builds.
func (r *Response) serversByBuild(name string) map[string][]string {
	servers := make(map[string][]string)
	for _, s := range r.Servers {
		if s.Error != "" {
			continue
		}
		var builds []string
		for _, p := range s.Plugins {
			if p.Name == name {
				builds = append(builds, p.build())
			}
		}
		slices.Sort(builds)
		build := strings.Join(slices.Compact(builds), " and ")
		if build == "" {
			build = "missing"
		}
		servers[build] = append(servers[build], Text(s.Server))
	}
	return servers
}
