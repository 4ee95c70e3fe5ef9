package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// LagPatience is for how long a lag must be high before doctor warns. A burst of messages is worked off sooner.
const LagPatience = time.Minute

// maxWarnings is how many warnings of one kind, such as consumer, a report has. It must fit into a message.
const maxWarnings = 20

// Mesh is one server's view of its routes.
type Mesh struct {
	Cluster string   `json:"cluster"`
	Routes  []string `json:"routes,omitempty"` // the names of the servers that they lead to
	// Sections has the digests of the parts of the configuration that should be the same, by name.
	Sections map[string]string `json:"sections,omitempty"`
}

// AddWarnings adds the first warnings of each kind, and the number of the others.
func (r *Report) AddWarnings(warnings []Finding) {
	counts := make(map[string]int)
	var crowded []string
	for _, f := range warnings {
		kind, _, prefixed := strings.Cut(f.Name, ":")
		if !prefixed && strings.Contains(f.Name, "/") {
			kind = "stream"
		}
		counts[kind]++
		if counts[kind] <= maxWarnings {
			r.Findings = append(r.Findings, f)
		} else if !slices.Contains(crowded, kind) {
			crowded = append(crowded, kind)
		}
	}
	for _, kind := range crowded {
		summary := fmt.Sprintf("has %d more warnings of the kind %q", counts[kind]-maxWarnings, kind)
		c := diagnosis.Warn(summary, "Resolve those that are listed, and ask again.")
		r.Findings = append(r.Findings, Finding{Name: ServerName(r.Server), Server: r.Server, Condition: c})
	}
}

// Warnings returns the number of warnings.
func (r Result) Warnings() (n int) {
	for _, f := range r.Findings {
		if f.Warning {
			n++
		}
	}
	return n
}

// missingRoutes warns of each pair of running servers of a cluster that are not connected.
func (e *Evidence) missingRoutes() (findings []Finding) {
	for i, a := range e.Reports {
		for _, b := range e.Reports[i+1:] {
			sameCluster := a.Mesh != nil && b.Mesh != nil && a.Mesh.Cluster == b.Mesh.Cluster
			if !sameCluster || slices.Contains(a.Mesh.Routes, b.Server) || slices.Contains(b.Mesh.Routes, a.Server) {
				continue
			}
			findings = append(findings, Finding{Name: ServerName(a.Server), Condition: diagnosis.Warn(
				"has no route to server "+b.Server+", so their clients miss each other's messages",
				"Check the network between the two, and that each has the other in its `routes`.")})
		}
	}
	return findings
}

// uncheckedServers notes those that have reported, but have not looked for warnings.
func (e *Evidence) uncheckedServers() (findings []Finding) {
	for _, r := range e.Reports[1:] {
		if r.Failure == nil && !r.ChecksWarnings {
			findings = append(findings, Finding{Name: ServerName(r.Server),
				State:   diagnosis.Serving,
				Summary: "was not checked for warnings: it runs an older release, or is starting"})
		}
	}
	return findings
}

func warningRank(f Finding) int {
	if f.Warning {
		return 1
	}
	return 0
}
