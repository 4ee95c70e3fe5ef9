package backend

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/diagnosis"
)

const (
	// doctorTimeout is longer than the time for which doctor waits for the other servers.
	doctorTimeout = 15 * time.Second
	// maxFindings is the number of findings in a response. Doctor puts causes before their effects.
	maxFindings = 200
)

// finding is one entry of `trellis doctor`.
type finding struct {
	Name   string `json:"name"`
	Server string `json:"server,omitempty"` // empty if it is about all servers
	diagnosis.Condition
	// Offer is the sentence that says how to accept the loss, if that is possible.
	Offer string `json:"offer,omitempty"`
}

// doctorResult is the part of a response to DOCTOR that the console shows.
type doctorResult struct {
	Servers  int `json:"servers"`
	Findings []struct {
		finding
		Accept []string `json:"accept"`
	} `json:"findings"`
}

// findingList has the findings about all servers. Its warnings say what doctor has not checked.
type findingList = list[finding]

// listFindings asks doctor on one server of each cluster, because it examines only the servers that it is linked to.
func listFindings(r *request) (any, error) {
	servers, err := r.servers(rosterLifetime)
	if err != nil {
		return nil, err
	}
	clusters := onlineClusters(servers, r.conn.NATS().ConnectedServerId())
	reports := inParallel(len(clusters), func(i int) report[doctorResult] {
		asked, verb := clusters[i][0], admin.Doctor.Name()
		result, err := askWithin[doctorResult](r, doctorTimeout, serverSubject(asked.Server.ID, verb), verb, struct{}{})
		return report[doctorResult]{asked, result, err}
	})
	page := findingList{Warnings: warningsOf(reports)}
	seen := make(map[finding]bool) // the clusters of a super-cluster examine each other
	for i, report := range reports {
		if checked, online := report.data.Servers, len(clusters[i]); report.err == nil && checked < online {
			page.Warnings = append(page.Warnings, fmt.Sprintf("%d of the %d running servers of cluster %s",
				online-checked, online, report.server.Server.Cluster))
		}
		for _, f := range report.data.Findings {
			if f.Accept != nil {
				f.Offer = diagnosis.Offer(f.Loss, f.Accept)
			}
			if !seen[f.finding] {
				page.Rows = append(page.Rows, f.finding)
			}
			seen[f.finding] = true
		}
	}
	slices.SortStableFunc(page.Rows, func(a, b finding) int { return cmp.Compare(noteRank(a), noteRank(b)) })
	page.Total = len(page.Rows)
	page.Rows = cut(page.Rows, 0, maxFindings)
	return page, nil
}

// noteRank puts the notes about things that serve after all other findings, and warnings before those notes.
func noteRank(f finding) int {
	if f.Warning {
		return 1
	}
	if f.State == diagnosis.Serving {
		return 2
	}
	return 0
}

// onlineClusters groups the servers that are online by cluster. The server with ownID is the first of its group.
func onlineClusters(servers []serverRow, ownID string) (clusters [][]serverRow) {
	index := make(map[string]int)
	for _, s := range servers {
		if s.Stats == nil {
			continue
		}
		name := cmp.Or(s.Server.Cluster, s.Server.ID)
		i, found := index[name]
		switch {
		case !found:
			index[name] = len(clusters)
			clusters = append(clusters, []serverRow{s})
		case s.Server.ID == ownID:
			clusters[i] = slices.Insert(clusters[i], 0, s)
		default:
			clusters[i] = append(clusters[i], s)
		}
	}
	return clusters
}
