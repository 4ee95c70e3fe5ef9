package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// Evidence is all that a diagnosis is made from.
type Evidence struct {
	// Reports has one entry for each connected server. The first is that of the server that was asked, which also
	// supplies the other fields.
	Reports     []Report
	Assignments []*meta.Assignment
	Servers     []meta.Server // the members, including those that are offline
	Retired     int           // servers that were removed from the cluster, and whose routes may remain
	// RemovedWithStreams are those of them whose only copies of streams were not given up.
	RemovedWithStreams []string
	// Rescues and StreamingRescues are the groups that cannot elect a leader.
	Rescues, StreamingRescues []meta.Rescue
}

// Diagnose returns the condition of everything, including each copy that serves.
func Diagnose(e Evidence) Result {
	findings := e.splitClusters()
	if len(findings) == 0 { // otherwise neither side's view of members and streams can be trusted
		findings = slices.Concat(e.metadata(), e.absentServers(), e.streams(), e.stalePlacements())
	}
	findings = append(findings, e.streaming()...)
	explained := make(map[string]bool)
	for _, f := range findings {
		explained[f.Name] = true
	}
	answered, serving := 0, 0
	for _, r := range e.Reports {
		if r.Failure != nil {
			findings = append(findings, Finding{Name: ServerName(r.Server), Condition: *r.Failure})
			continue
		}
		answered++
		serving += len(servingOn(r.Copies))
		for _, f := range r.Findings {
			isGroup := f.Name == Metadata || f.Name == Streaming
			if !isGroup || !explained[f.Name] {
				findings = append(findings, f)
			}
		}
	}
	findings = append(findings, e.routeRefusals()...)
	e.putRefusalsFirst(findings)
	e.endMendedOutages(findings)
	findings = slices.Concat(findings, e.missingRoutes(), e.differingSections(), e.uncheckedServers())
	shareReplicasRemedy(findings)
	for i := range findings {
		f := &findings[i]
		if f.Remedy.Action == "" {
			f.Loss = ""
			f.MayPass = false
		} else {
			f.Accept = diagnosis.AcceptCommand(f.Name)
		}
	}
	result := NewResult(findings)
	result.Servers = answered
	result.Serving = serving
	return result
}

// report returns nil for a server that is not connected.
func (e *Evidence) report(server string) *Report {
	for i := range e.Reports {
		if e.Reports[i].Server == server {
			return &e.Reports[i]
		}
	}
	return nil
}

func (e *Evidence) absent(servers []string) []string {
	return slices.DeleteFunc(slices.Clone(servers), func(name string) bool { return e.report(name) != nil })
}

// hasMetaLeader reports whether the server that was asked knows the current assignments, and can have them changed.
func (e *Evidence) hasMetaLeader() bool {
	own := e.Reports[0].Cluster
	return own != nil && own.Current && e.metaRescue() == nil
}

func (e *Evidence) metaRescue() *meta.Rescue {
	if len(e.Rescues) > 0 && e.Rescues[0].Stream == "" {
		return &e.Rescues[0]
	}
	return nil
}

func (e *Evidence) absentServers() (findings []Finding) {
	var members []string
	for _, r := range e.Reports {
		if r.Cluster != nil {
			members = append(members, r.Cluster.Members...)
		}
	}
	if e.hasMetaLeader() {
		members = e.Reports[0].Cluster.Members
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(e.absent(members)))) {
		f := Finding{Name: ServerName(name), Condition: e.absence(name)}
		if e.hasMetaLeader() {
			f.Loss = e.removalLoss(name)
			f.MayPass = true
			f.Remedy = Remedy{Action: RemoveServer, Servers: []string{name}}
		}
		findings = append(findings, f)
	}
	findings = append(findings, e.removedServers()...)
	own := e.Reports[0]
	silent := own.UnansweredRoutes - own.refusedRoutes()
	if len(findings) == 0 && own.UnansweredRoutes > e.Retired && silent > 0 {
		// Such a server may have the data of an earlier cluster.
		findings = append(findings, Finding{Name: ServerName(own.Server), Condition: diagnosis.Wait("its routes",
			fmt.Sprintf("gets no answer on %d of its routes", silent),
			"Start those servers, or take them out of the routes.")})
	}
	return findings
}

// maxNamed is how many streams a loss names.
const maxNamed = 10

// shortList sorts names, and lists the first of them.
func shortList(names []string) string {
	names = slices.Sorted(slices.Values(names))
	if more := len(names) - maxNamed; more > 0 {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", more))
	}
	return list(names)
}

func (e *Evidence) metadata() []Finding {
	if plan := e.metaRescue(); plan != nil && plan.From != "" {
		changes := *plan
		changes.Loss = "the latest changes to streams"
		return []Finding{rescueFinding(Metadata, changes, Remedy{Action: RescueMeta})}
	}
	var setAside []string
	for _, r := range e.Reports {
		hasMetadata := r.Cluster != nil && r.Cluster.ID != meta.ID{}
		if hasMetadata || r.Failure != nil {
			return nil
		}
		if r.Cluster != nil && r.Cluster.SetAside != "" {
			setAside = append(setAside, r.Server)
		}
	}
	if len(setAside) == 0 {
		return nil
	}
	c := diagnosis.Wait("a server with the metadata",
		"is damaged on "+servers(setAside)+", and no connected server has a copy",
		"Start a server that has one, or one from a snapshot of its volume.")
	c.Loss = "the old cluster; a new one takes over the streams on disk, each from its best copy"
	c.MayPass = e.Reports[0].UnansweredRoutes > e.Retired
	return []Finding{{Name: Metadata, Condition: c, Remedy: Remedy{Action: GiveUpSetAside, Servers: setAside}}}
}

// rescueFinding describes a group that cannot elect a leader, and that has a replica to restart from.
func rescueFinding(name string, plan meta.Rescue, remedy Remedy) Finding {
	if plan.Repair != nil {
		return Finding{Name: name, Condition: *plan.Repair}
	}
	loss := cmp.Or(plan.Loss, "messages that "+plan.From+" lacks")
	c := diagnosis.Wait("a leader", "cannot elect a leader; the best copy is on "+plan.From,
		"If a server has just started, ask again in a minute.")
	if len(plan.Offline) > 0 {
		on := servers(plan.Offline)
		c = diagnosis.Wait(on, "waits for "+on+", which may hold "+loss, "Start "+list(plan.Offline)+".")
	}
	if plan.Error != "" {
		c.Summary += "; " + plan.Error
		return Finding{Name: name, Condition: c}
	}
	c.Loss = loss
	c.MayPass = len(plan.Volumes) == 0
	if len(plan.Warnings) > 0 {
		c.Loss += " (" + strings.Join(plan.Warnings, "; ") + ")"
	}
	return Finding{Name: name, Condition: c, Remedy: remedy}
}

func (e *Evidence) streaming() (findings []Finding) {
	var nodes []string
	for _, r := range e.Reports {
		nodes = append(nodes, r.Nodes...)
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(nodes))) {
		if !slices.ContainsFunc(e.Reports, func(r Report) bool { return r.Node == id }) {
			findings = append(findings, Finding{Name: "node:" + id, Condition: diagnosis.Wait("node "+id,
				"does not answer", "Start this node of NATS Streaming, with an empty store if its data is lost.")})
		}
	}
	all := meta.Rescue{Loss: "the latest messages, subscriptions and acknowledgements"}
	for _, plan := range e.StreamingRescues {
		all.From = cmp.Or(plan.From, all.From)
		all.Repair = cmp.Or(all.Repair, plan.Repair)
		all.Offline = append(all.Offline, plan.Offline...)
	}
	if all.From == "" {
		return findings
	}
	all.Offline = slices.Compact(slices.Sorted(slices.Values(all.Offline)))
	return append(findings, rescueFinding(Streaming, all, Remedy{Action: RescueStreaming}))
}

// NotConfigured returns the condition of a store that the catalogue lists, and the configuration does not.
func NotConfigured(logs int) diagnosis.Condition {
	return diagnosis.Wait("its configuration", fmt.Sprintf("holds %d logs, but is not configured", logs),
		"Configure it again, even if its data is lost, and run `trellis doctor` again.")
}
