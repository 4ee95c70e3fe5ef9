package observe

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/admin"
)

// The administrative requests about plugins, with the response that they have in the scope Cluster.
var (
	Status   = admin.Define[Request, Response](admin.PluginStatus)
	LogLines = admin.Define[Request, Response](admin.PluginLogs)
	Tap      = admin.Define[Request, Response](admin.PluginTap)
	// Quarantine returns the last messages on which a transform has failed.
	Quarantine = admin.Define[Request, Response](admin.PluginQuarantine)
	// Reload reloads the plugin that the request names. A report without an error is a success.
	Reload = admin.Define[Request, Response](admin.PluginReload)
)

// Verbs lists the requests that only read. Tenants may send them too.
var Verbs = []string{Status.Name(), LogLines.Name(), Tap.Name(), Quarantine.Name()}

// Named is the body of a request that has only the name of a plugin.
type Named struct {
	Name string `json:"name"`
}

// TenantPrefix and a verb make the subject on which a tenant asks, in its own account. The scope is always the cluster.
const TenantPrefix = "$SYS.REQ."

// Scope says which servers a request is about.
type Scope string

// The scopes. Without one, a status request gets the document of /pluginz, one for the quarantine a list of
// [Quarantined], and the others a [Report].
const (
	Server  Scope = "server"  // the response is a Report
	Cluster Scope = "cluster" // the response is a Response
)

// The samples per second and server of a tap.
const (
	DefaultRate = 10
	MaxRate     = 100
)

// Request asks for the status, the log lines, the samples or the quarantine of plugins.
type Request struct {
	Scope Scope `json:"scope,omitempty"`
	// Name selects the plugin or transform, except for the status. The contract's prefix is optional.
	Name string `json:"name,omitempty"`
	// Tenant limits the request to the transforms that this account has deployed. A tenant cannot choose it.
	Tenant string `json:"tenant,omitempty"`
	// After holds the Cursor of each server's last report, by server ID.
	After map[string]uint64 `json:"after,omitempty"`
	// Tap identifies a tap. The first request starts it, and each one returns the samples since the last.
	Tap  string `json:"tap,omitempty"`
	Rate int    `json:"rate,omitempty"`
	// MaxBytes limits the quarantined messages in a report, unless it is 0. The scope Cluster sets its own.
	MaxBytes int `json:"max_bytes,omitempty"`
}

// TransformName returns the full name of a transform, without the contract's prefix. With an owner, the name may omit
// that account.
func TransformName(name, owner string) string {
	name = strings.TrimPrefix(name, "transform/")
	if owner == "" {
		return name
	}
	return owner + "/" + strings.TrimPrefix(name, owner+"/")
}

// Response holds the reports of a cluster's servers, ordered by name.
type Response struct {
	Servers []Report `json:"servers"`
}

// Report is one server's response.
type Report struct {
	Server string `json:"server"`
	ID     string `json:"server_id,omitempty"`
	// Error says why the server has no report.
	Error string `json:"error,omitempty"`

	Plugins []Plugin `json:"plugins,omitempty"`
	// Unreached names, after a reload, the servers that may be running although this one has no route to them.
	Unreached []string `json:"unreached,omitempty"`
	// Warning says what a successful reload has left as it was.
	Warning string `json:"warning,omitempty"`

	// Found says whether the server knows the name.
	Found   bool      `json:"found,omitempty"`
	Lines   []LogLine `json:"lines,omitempty"`
	Cursor  uint64    `json:"cursor,omitempty"`
	Samples []Sample  `json:"samples,omitempty"`
	// Quarantined is oldest first.
	Quarantined []Quarantined `json:"quarantined,omitempty"`
	// Lost counts the lines that were overwritten before they were asked for, or the quarantined messages that did not
	// fit into the report.
	Lost uint64 `json:"lost,omitempty"`
	// Withheld counts the samples or quarantined messages that the requester may not see.
	Withheld int `json:"withheld,omitempty"`
}

// Withhold removes the samples and the quarantined messages that are not visible to a tenant.
func (r *Report) Withhold(visible func(*Sample) bool) {
	r.Withheld += withhold(&r.Samples, visible)
	before := len(r.Quarantined)
	r.Quarantined = slices.DeleteFunc(r.Quarantined, func(q Quarantined) bool { return !visible(q.Sample()) })
	r.Withheld += before - len(r.Quarantined)
	for _, p := range r.Plugins {
		if p.Counts != nil && p.Counts.Rejection != nil && !visible(p.Counts.Rejection.Sample()) {
			p.Counts.Rejection = nil
		}
	}
}

// withhold removes the samples that are not visible, and returns their number.
func withhold(samples *[]Sample, visible func(*Sample) bool) int {
	before := len(*samples)
	*samples = slices.DeleteFunc(*samples, func(s Sample) bool { return !visible(&s) })
	return before - len(*samples)
}
