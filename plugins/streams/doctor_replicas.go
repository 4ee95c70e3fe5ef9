package streams

import (
	"context"

	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

// addLoneReplicas describes the replicas of a server that runs without its cluster.
func (s *doctorService) addLoneReplicas(r *doctor.Report) {
	lone, found := module.Find[streamhost.LoneReplicas](s.Contract())
	if !found {
		return
	}
	var names []string
	for _, name := range lone.Names() {
		names = append(names, findingName(name))
		c := diagnosis.Wait("its cluster", "is a replica, and this server is in no cluster", "")
		r.Copies = append(r.Copies, s.finding(findingName(name), c))
	}
	if len(names) > 0 {
		r.Findings = append(r.Findings, s.aboutReplicas(doctor.WithoutCluster(names)))
	}
}

// unassignedReplicas offers to serve the strays that wait for an operator.
func (s *doctorService) unassignedReplicas(c *controller.Controller) []doctor.Finding {
	var names []string
	for _, stray := range c.Strays() {
		if stray.AwaitsOperator() {
			names = append(names, findingName(stray.Name))
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []doctor.Finding{s.aboutReplicas(doctor.Unassigned(names))}
}

func (s *doctorService) aboutReplicas(c diagnosis.Condition) doctor.Finding {
	f := s.finding(doctor.Replicas, c)
	f.Remedy = s.remedy(doctor.ServeReplicas, meta.ID{})
	return f
}

// serveReplicas carries out doctor.ServeReplicas. In a cluster, another server may have served the streams just now.
func (s *doctorService) serveReplicas(ctx context.Context) error {
	if c := s.jetStreamController(); c != nil {
		c.AdoptWaiting()
		return nil
	}
	if lone, found := module.Find[streamhost.LoneReplicas](s.Contract()); found {
		return lone.Serve(ctx)
	}
	return errChanged
}
