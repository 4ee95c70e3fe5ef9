package doctor

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/diagnosis"
)

// removedServers returns the findings about the servers that were removed while they ran, and have stopped with the
// only copy of a stream.
func (e *Evidence) removedServers() (findings []Finding) {
	if !e.hasMetaLeader() {
		return nil
	}
	for _, name := range e.absent(e.RemovedWithStreams) {
		c := diagnosis.Wait("server "+name, "was removed, and has the only copy of some streams",
			"Start "+name+" with its data, and evacuate it before you remove it again.")
		onlyCopies, _ := e.copiesOn(name)
		c.Loss = restartLoss(onlyCopies)
		remedy := Remedy{Action: RemoveServer, Servers: []string{name}}
		findings = append(findings, Finding{Name: ServerName(name), Condition: c, Remedy: remedy})
	}
	return findings
}

// removable returns the names of the findings that offer to remove some absent servers. It requires hasMetaLeader.
func (e *Evidence) removable(absent []string) (names []string) {
	for _, server := range absent {
		if slices.Contains(e.Reports[0].Cluster.Members, server) || slices.Contains(e.RemovedWithStreams, server) {
			names = append(names, ServerName(server))
		}
	}
	return names
}

// removalLoss says what the removal of a server gives up.
func (e *Evidence) removalLoss(server string) string {
	onlyCopies, replicas := e.copiesOn(server)
	loss := fmt.Sprintf("its place in the cluster and in %d of the replicated streams", replicas)
	if len(onlyCopies) == 0 {
		return loss + " (no stream has its only copy there)"
	}
	return loss + ", and " + restartLoss(onlyCopies)
}

// copiesOn returns the streams that have their only copy on a server, and counts its replicas of others. The copies on
// other servers that were removed do not count.
func (e *Evidence) copiesOn(server string) (onlyCopies []string, replicas int) {
	for _, a := range e.Assignments {
		holders := a.Holders()
		isOther := func(name string) bool { return name != server }
		switch {
		case a.SharedStore != "" || !slices.Contains(holders, server):
		case !slices.ContainsFunc(e.members(holders), isOther):
			onlyCopies = append(onlyCopies, diagnosis.StreamName(a.Account, a.Name))
		default:
			replicas++
		}
	}
	return onlyCopies, replicas
}

func restartLoss(streams []string) string {
	return "all messages of " + shortList(streams) + " (each restarts empty once another server is suitable)"
}
