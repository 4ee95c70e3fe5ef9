package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// RouteRefusal is why a server gets no route to another one that is running.
type RouteRefusal struct {
	Incoming bool   `json:"incoming,omitempty"` // the other server has dialled
	Address  string `json:"address"`
	Server   string `json:"server,omitempty"` // the other server's name, if it is known
	Cause    string `json:"cause"`
	Advice   string `json:"advice"`
}

func (f RouteRefusal) summary() string {
	switch {
	case f.Incoming:
		return fmt.Sprintf("refuses a route from %s: %s", f.Address, f.Cause)
	case f.Server != "":
		return fmt.Sprintf("gets no route to server %q at %s: %s", f.Server, f.Address, f.Cause)
	}
	return fmt.Sprintf("gets no route to %s: %s", f.Address, f.Cause)
}

// refusedRoutes counts the routes that a server dials, and that lead to a server which does not agree with it.
func (r *Report) refusedRoutes() (n int) {
	for _, f := range r.Refusals {
		if !f.Incoming {
			n++
		}
	}
	return n
}

// routeRefusals repeats the refusals of all servers.
func (e *Evidence) routeRefusals() (findings []Finding) {
	for i, r := range e.Reports {
		// As with a route that gets no answer, only those of the server that was asked make doctor fail. One may remain
		// for a removed server that is now in another cluster.
		lacksRoute := i == 0 && r.UnansweredRoutes > e.Retired
		for _, f := range r.Refusals {
			c := diagnosis.Wait("its routes", f.summary(), f.Advice)
			if f.Incoming || !lacksRoute { // anyone can dial a server
				c = diagnosis.Warn(c.Summary, c.Advice)
			}
			findings = append(findings, Finding{Name: ServerName(r.Server), Condition: c})
		}
	}
	return findings
}

// absence returns the condition of a member that is not connected.
func (e *Evidence) absence(server string) diagnosis.Condition {
	for _, r := range e.Reports {
		if i := slices.IndexFunc(r.Refusals, func(f RouteRefusal) bool { return f.Server == server }); i >= 0 {
			return diagnosis.Wait("server "+server, "runs, but has no route to "+r.Server, r.Refusals[i].Advice)
		}
	}
	return diagnosis.Wait("server "+server, "does not answer",
		fmt.Sprintf("Start %s, with an empty directory if its data is lost, or repair its routes.", server))
}

// putRefusalsFirst qualifies all advice to start a server while a route is refused, since that server may be running.
func (e *Evidence) putRefusalsFirst(findings []Finding) {
	if !slices.ContainsFunc(e.Reports, func(r Report) bool { return len(r.Refusals) > 0 }) {
		return
	}
	for i, f := range findings {
		if rest, found := strings.CutPrefix(f.Advice, "Start "); found {
			findings[i].Advice = "Correct the refused routes first. If that is not enough, start " + rest
		}
	}
}
