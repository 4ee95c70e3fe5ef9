package streams

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/sdk/storage"
)

// report describes this server.
func (s *doctorService) report(ctx context.Context) doctor.Report {
	r := doctor.Report{Server: s.Broker().Name()}
	if !s.Serving() {
		r.Findings = append(r.Findings, s.aboutServer(diagnosis.Wait("its start", "is starting", "Ask again.")))
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout/2)
	defer cancel()
	r.Findings = slices.Concat(s.pluginFindings(ctx), s.missingStoreFindings(), s.moveFindings())
	if replication := s.Replication(); replication != nil {
		r.Cluster = describeCluster(replication)
		r.Findings = append(r.Findings, s.membership(replication.Meta))
		if refusal := replication.Meta.Refusal(); refusal != nil {
			r.Findings = append(r.Findings, s.aboutServer(diagnosis.Of(refusal)))
		}
	}
	s.addStreaming(&r)
	s.addCopies(ctx, &r)
	s.addHealthChecks(&r)
	s.addModules(ctx, &r)
	s.addWarnings(ctx, &r)
	s.addRoutes(&r)
	s.addMesh(&r)
	s.addBackends(&r)
	return r
}

func (s *doctorService) finding(name string, c diagnosis.Condition) doctor.Finding {
	return doctor.Finding{Name: name, Server: s.Broker().Name(), Condition: c}
}

func (s *doctorService) aboutServer(c diagnosis.Condition) doctor.Finding {
	return doctor.Finding{Name: doctor.ServerName(s.Broker().Name()), Condition: c}
}

// remedy returns an action that this server must take.
func (s *doctorService) remedy(action doctor.Action, id meta.ID) doctor.Remedy {
	return doctor.Remedy{Action: action, Servers: []string{s.Broker().Name()}, ID: id}
}

func describeCluster(r *streamhost.Replication) *doctor.Cluster {
	c := &doctor.Cluster{
		ID: r.Meta.ID(), Current: r.Meta.Current(), Next: r.Meta.NextCluster(), SetAside: r.MetaStore.Load().SetAside(),
	}
	for _, member := range r.Meta.Servers() {
		c.Members = append(c.Members, member.Name)
	}
	for _, a := range r.Meta.All() {
		if a.Deleted {
			continue
		}
		c.Streams++
		if c.Oldest.IsZero() || a.Created.Before(c.Oldest) {
			c.Oldest = a.Created
		}
	}
	return c
}

// membership describes this server's place in the meta group.
func (s *doctorService) membership(m *meta.Cluster) doctor.Finding {
	switch leader := m.Leader(); {
	case m.NextCluster() != meta.ID{}:
		return s.aboutServer(diagnosis.Wait("a restart", "joins as a new member at its next start",
			"Restart "+m.Name()+"."))
	case m.Removed():
		return s.aboutServer(diagnosis.Wait("an operator", "was removed from the cluster",
			"Stop it if it is retired, or restart it to let it join again."))
	case m.Returning():
		return s.aboutServer(diagnosis.Wait("the meta leader", "was removed, and waits to join again",
			"Start a majority of the servers."))
	case m.ID() == meta.ID{}:
		return s.finding(doctor.Metadata, diagnosis.Wait("the other servers",
			"waits for a cluster to form: "+m.BootstrapWait(), "Start the servers in its routes."))
	case m.Status().Err != nil:
		return s.finding(doctor.Metadata, diagnosis.Of(m.Status().Err))
	case leader == "":
		if missing := m.MetadataWait(); missing != nil {
			return s.finding(doctor.Metadata, diagnosis.Wait("the other servers",
				"is on no connected server, and a new cluster needs all servers: "+missing.Error(),
				"Start the servers in its routes, with an empty directory if their data is lost."))
		}
		if obstacle := m.Obstacle(); obstacle != nil {
			return s.finding(doctor.Metadata, *obstacle)
		}
		return s.finding(doctor.Metadata, diagnosis.Wait("a leader", "has no leader",
			"Start a majority of the servers, and check their routes."))
	case !m.Current():
		return s.finding(doctor.Metadata, healing(leader))
	}
	return s.finding(doctor.Metadata, diagnosis.Of(nil))
}

func healing(from string) diagnosis.Condition {
	return diagnosis.Condition{State: diagnosis.Healing, On: "server " + from, Summary: "heals from server " + from}
}

func (s *doctorService) addStreaming(r *doctor.Report) {
	streaming := s.Streaming()
	if streaming == nil || s.Options().Streaming == nil {
		return
	}
	r.Findings = append(r.Findings, s.finding(doctor.Streaming, diagnosis.Of(streaming.Health())))
	if node := streaming.ClusterNode(); node != nil {
		r.Node = node.ID()
		r.Nodes = node.LastMembers()
	}
}

func (s *doctorService) pluginFindings(ctx context.Context) (findings []doctor.Finding) {
	conditions := wiring.Get[wiring.PluginConditions](s.Contract())
	for _, c := range conditions(ctx) {
		findings = append(findings, s.finding(c.Name, c.Condition))
	}
	return findings
}

// storeConditions implements [wiring.StoreConditions].
func (s *doctorService) storeConditions(ctx context.Context) (conditions []wiring.PluginCondition) {
	statuses := s.Stores().Statuses()
	readErrors := s.probeStores(ctx, statuses)
	for i, status := range statuses {
		c := diagnosis.Of(status.Cause)
		objects := cmp.Or(objectStats(status.Remote), new(monitor.StoreObjects))
		switch {
		case errors.Is(status.Cause, storage.ErrFenced) && c.Advice == "":
			c = diagnosis.Wait("another server", "is "+status.Phase+": "+c.Summary, takenOverAdvice)
		case status.Phase != "online" && c.Advice == "":
			c = diagnosis.Wait("its disk or database", "is "+status.Phase+": "+c.Summary,
				diagnosis.StoreAdvice(status.Cause,
					"Free space, or make its disk or database reachable. If it stays offline, restart the server."))
		case status.Cause == nil && readErrors[i] != nil:
			c = diagnosis.Wait("its disk or database", "cannot be read: "+readErrors[i].Error(),
				diagnosis.StoreAdvice(readErrors[i], "Make its disk or database reachable."))
		case status.Cause == nil && objects.Reason != "":
			c = diagnosis.Wait("its object store", "waits for its object store: "+objects.Reason,
				"Check the object store, and the store's objects block.")
		case status.Cause == nil && objects.Blocked != "":
			c = diagnosis.Wait("a repair", "waits for the repair of damaged records: "+objects.Blocked,
				"A replicated stream heals by itself. For another, stop the server and run `trellis doctor -c FILE`.")
		case status.Cause == nil:
			c = volatileCondition(s.Host, status.Name)
		}
		conditions = append(conditions, wiring.PluginCondition{Name: doctor.StoreName(status.Name), Condition: c})
	}
	return conditions
}

func (s *doctorService) missingStoreFindings() (findings []doctor.Finding) {
	for name, logs := range s.Stores().Missing() {
		c := doctor.NotConfigured(logs)
		if s.Stores().Locked(name) {
			c = diagnosis.Wait("its key", "is encrypted with a key that is not configured",
				"Configure the key, and restart the server.")
		}
		findings = append(findings, s.finding(doctor.StoreName(name), c))
	}
	return findings
}

// probeStores reads from each store that is online, since an idle one does not notice that its database is down.
func (s *doctorService) probeStores(ctx context.Context, statuses []store.Status) []error {
	ctx, cancel := context.WithTimeout(ctx, doctorTimeout/3)
	defer cancel()
	errs := make([]error, len(statuses))
	var reads sync.WaitGroup
	for i, status := range statuses {
		if open := s.Stores().Store(status.Name); open != nil && status.Phase == "online" {
			reads.Go(func() { _, errs[i] = open.Logs(ctx, storage.LogID{}, 1) })
		}
	}
	reads.Wait()
	return errs
}

// addModules adds the findings of components.
func (s *doctorService) addModules(ctx context.Context, r *doctor.Report) {
	findings := wiring.Get[wiring.Findings](s.Contract())
	for _, f := range findings(ctx) {
		r.Findings = append(r.Findings, s.finding(f.Name, diagnosis.Wait("", f.Summary, f.Advice)))
	}
}

// addHealthChecks adds what /healthz finds and the report does not explain yet, so that the two never disagree.
func (s *doctorService) addHealthChecks(r *doctor.Report) {
	source := s.health.Load()
	if down := source.Down(); len(down) > 0 {
		r.Findings = append(r.Findings, s.aboutServer(diagnosis.Wait(strings.Join(down, ", "),
			"is not ready for connections: "+strings.Join(down, ", "), "Let it finish its start or its shutdown.")))
	}
	if source.Complaints == nil || !configured.JetStream(s.Options()) {
		return
	}
	complaints, running := source.Complaints(monitor.HealthzOptions{})
	if !running {
		complaints = []monitor.HealthError{{Error: "JetStream has not started"}}
	}
	copies := make(map[string]int)
	for i, f := range r.Copies {
		copies[f.Name] = i
	}
	for _, complaint := range complaints {
		c := diagnosis.Wait("", "reports: "+complaint.Error, complaint.Advice)
		name := diagnosis.StreamName(complaint.Account, complaint.Stream)
		i, listed := copies[name]
		lacksMetadata := r.Cluster != nil && !r.Cluster.Current
		switch {
		case complaint.Stream == "" && lacksMetadata && complaint.Advice == "", complaint.Warning && hasStray(r, name):
		case complaint.Stream == "":
			r.Findings = append(r.Findings, s.aboutServer(c))
		case !listed:
			c.Advice = "Resolve what is listed for the server's stores, or else read its log."
			r.Copies = append(r.Copies, s.finding(name, c))
		case r.Copies[i].State == diagnosis.Serving && !strings.Contains(r.Copies[i].Summary, complaint.Error):
			r.Copies[i].Condition = c
		}
	}
}

func hasStray(r *doctor.Report, stream string) bool {
	return slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool { return f.Name == strayName(r.Server, stream) })
}
