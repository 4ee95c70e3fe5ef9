package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// streams returns the findings about all streams and channels.
func (e *Evidence) streams() (findings []Finding) {
	copies := make(map[string][]Finding)
	for _, r := range e.Reports {
		for _, f := range r.Copies {
			copies[f.Name] = append(copies[f.Name], f)
		}
	}
	plans := make(map[string]meta.Rescue)
	for _, plan := range e.Rescues {
		plans[diagnosis.StreamName(plan.Account, plan.Stream)] = plan
	}
	for _, a := range e.Assignments {
		if name := diagnosis.StreamName(a.Account, a.Name); !a.Deleted {
			copies[name] = e.assigned(name, a, copies[name], plans[name])
		}
	}
	for _, group := range copies {
		findings = append(findings, preferGoodCopy(group)...)
	}
	return append(findings, volumes(findings, plans)...)
}

// assigned returns the findings about one stream of a cluster. The plan is zero unless it needs a rescue.
func (e *Evidence) assigned(name string, a *meta.Assignment, copies []Finding, plan meta.Rescue) []Finding {
	holders := a.Holders()
	switch {
	case !e.hasMetaLeader() && len(servingOn(copies)) == 0:
		// A server opens its replicas only after it has heard from a meta leader, so a better copy may be unseen.
		return []Finding{{Name: name, Condition: diagnosis.Wait(Metadata, "waits for the cluster's metadata", "")}}
	case !e.hasMetaLeader():
		return copies
	case len(e.absent(holders)) == len(holders):
		return []Finding{e.withoutServers(name, a)}
	case plan.From != "" && !slices.ContainsFunc(copies, restartsByItself):
		return []Finding{needingRescue(name, a, copies, plan)}
	}
	for _, server := range holders {
		r := e.report(server)
		reported := slices.ContainsFunc(copies, func(f Finding) bool { return f.Server == server })
		switch {
		case r == nil: // it may return with a good copy
			for i := range copies {
				copies[i].MayPass = true
			}
		case r.Failure != nil: // it may have a good copy
			withdrawRemedies(copies)
		case !reported && a.Role(server) == meta.Member:
			c := diagnosis.Wait("server "+server, "has not started", "")
			copies = append(copies, Finding{Name: name, Server: server, Condition: c})
		}
	}
	if len(a.Members) < a.Replicas {
		copies = append(copies, Finding{Name: name, Condition: lackingReplicas(a)})
	}
	return copies
}

// lackingReplicas returns the condition of a stream that has lost a server, and has found no replacement.
func lackingReplicas(a *meta.Assignment) diagnosis.Condition {
	advice := fmt.Sprintf("Add a server that suits the stream's placement and size, or lower its replicas to %d.",
		len(a.Members))
	if a.Evacuated != "" {
		advice += fmt.Sprintf(" To use the evacuated server %s again, remove it from the cluster and restart it.",
			a.Evacuated)
	}
	return diagnosis.Wait("another server",
		fmt.Sprintf("has %d of its %d replicas, and waits for another server", len(a.Members), a.Replicas), advice)
}

// restartsByItself reports whether a copy's group has lost its majority, and needs no operator.
func restartsByItself(f Finding) bool { return f.State == diagnosis.Healing && f.Loss != "" }

func (e *Evidence) withoutServers(name string, a *meta.Assignment) Finding {
	if a.SharedStore != "" {
		on := fmt.Sprintf("store %q", a.SharedStore)
		return Finding{Name: name, Condition: diagnosis.Wait(on, "waits for a server to take over "+on,
			"Start a server that has this store, and make its database reachable.")}
	}
	on, advice := servers(a.Holders()), "Start "+list(e.members(a.Holders()))+"."
	if len(e.members(a.Holders())) == 0 {
		on = "the removed " + on
		advice = e.adviceAfterRemoval(a)
	}
	c := diagnosis.Wait(on, "waits for "+on+"; no other has a copy", advice)
	if removable := e.removable(a.Holders()); len(removable) > 0 { // that keeps the stream and its consumers
		c.Advice += " If that is impossible, see " + list(removable) + "."
		return Finding{Name: name, Condition: c}
	}
	c.Loss = "the whole stream with its consumers, which is deleted"
	return Finding{Name: name, Condition: c, Remedy: Remedy{Action: DeleteStream, ID: a.ID}}
}

// members returns those of some servers that were not removed from the cluster. It requires hasMetaLeader.
func (e *Evidence) members(servers []string) []string {
	removed := func(name string) bool { return !slices.Contains(e.Reports[0].Cluster.Members, name) }
	return slices.DeleteFunc(slices.Clone(servers), removed)
}

// adviceAfterRemoval says how to keep a stream whose servers were all removed.
func (e *Evidence) adviceAfterRemoval(a *meta.Assignment) string {
	holders := a.Holders()
	advice := "To keep the stream, start " + list(holders) + " with its data."
	if a.Memory { // the directory may have the only copy of another stream
		advice = "Its messages were in memory, and are lost. To keep the stream and its consumers, start " +
			list(holders) + ", with an empty directory only if its data is lost."
	}
	if len(holders) == 1 && !slices.Contains(e.RemovedWithStreams, holders[0]) {
		advice += " It restarts empty as soon as another server suits its placement and size."
	}
	return advice
}

// needingRescue uses the words of a replica that knows what it waits for, since the log and /healthz have those.
func needingRescue(name string, a *meta.Assignment, copies []Finding, plan meta.Rescue) Finding {
	f := rescueFinding(name, plan, Remedy{Action: RescueStream, ID: a.ID})
	i := slices.IndexFunc(copies, func(c Finding) bool { return c.State == diagnosis.Waiting && c.Loss != "" })
	if i >= 0 && plan.Error == "" {
		loss := f.Loss
		if !strings.Contains(loss, copies[i].Loss) {
			loss = copies[i].Loss + ", and " + loss
		}
		f.Condition = copies[i].Condition
		f.Loss = loss
	}
	return f
}

// preferGoodCopy offers no loss while a copy serves.
func preferGoodCopy(copies []Finding) []Finding {
	if len(servingOn(copies)) > 0 {
		withdrawRemedies(copies)
	}
	return copies
}

func withdrawRemedies(copies []Finding) {
	for i := range copies {
		copies[i].Remedy = Remedy{}
	}
}
