package doctor

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// Replicas names the finding about stored replicas that belong to no cluster that runs.
const Replicas = "replicas"

// ServeReplicas is the action of the servers that have such replicas.
const ServeReplicas Action = "serve_replicas"

// WithoutCluster returns the condition of a single server that has the replicas of some streams.
func WithoutCluster(streams []string) diagnosis.Condition {
	c := diagnosis.Wait("their cluster", "are not served outside their cluster: "+someOf(streams),
		"Start this server with its cluster's configuration, or serve these copies as streams with one replica.")
	c.Loss = "the link to their cluster, and what only its other servers have"
	return c
}

// Unassigned returns the condition of a server of a cluster that has the replicas of streams that the cluster lacks.
func Unassigned(streams []string) diagnosis.Condition {
	c := diagnosis.Wait("an operator", "are stored, but not served: "+someOf(streams),
		"Start all servers that have copies, or serve each stream from the best copy that is online.")
	c.Loss = "what only other copies have, including that a stream was deleted"
	c.MayPass = true
	return c
}

func someOf(names []string) string {
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if more := len(names) - maxNamed; more > 0 {
		return fmt.Sprintf("%s and %d more", list(names[:maxNamed]), more)
	}
	return list(names)
}

// shareReplicasRemedy makes one command act on all servers with such replicas, since any may have the best copy.
func shareReplicasRemedy(findings []Finding) {
	var holders []string
	for _, f := range findings {
		if f.Name == Replicas {
			holders = append(holders, f.Remedy.Servers...)
		}
	}
	for i := range findings {
		if findings[i].Name == Replicas {
			findings[i].Remedy.Servers = holders
		}
	}
}
