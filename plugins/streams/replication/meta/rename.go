package meta

import "cmp"

// followClusterNames gives streams the new name of their cluster, so that they can get new members there. A cluster
// counts as renamed when no server has its old name, not even one that is offline.
func (s *step) followClusterNames() error {
	inUse := make(map[string]bool)
	for name := range s.servers {
		if record := s.member(name); record != nil {
			inUse[record.Cluster] = true
		}
	}
	for _, old := range s.streams {
		isPinned := old.Placement.Cluster != "" // only its owner may change that
		if old.Deleted || inUse[old.Cluster] || isPinned || old.Change != nil || old.StoreMove != nil || s.full() {
			continue
		}
		if cluster := s.commonCluster(old.Members); cluster != "" {
			a := old.clone()
			a.Cluster = cluster
			s.putAssignment(a)
		}
	}
	return nil
}

// currentCluster returns the cluster in which an update finds new members. If the update drops the placement that has
// kept a stream from following a new name, it need not wait for followClusterNames.
func (s *state) currentCluster(old *Assignment, spec *Spec) string {
	if spec.Placement.Cluster != "" || s.hasCluster(old.Cluster) {
		return old.Cluster
	}
	return cmp.Or(s.commonCluster(old.Members), old.Cluster)
}

func (s *state) hasCluster(cluster string) bool {
	for name := range s.servers {
		if record := s.member(name); record != nil && record.Cluster == cluster {
			return true
		}
	}
	return false
}

// explainRename adds the remedy to a failure if the stream's placement has the old name of its servers' cluster.
func (s *state) explainRename(q *selection, why *PlacementError) {
	old := s.accounts[q.spec.Account][q.spec.Name]
	if !why.NoServers || q.isNew || old == nil || old.Placement.Cluster != q.cluster {
		return
	}
	why.OldCluster = q.cluster
	why.NewCluster = s.commonCluster(old.Members)
}

// commonCluster returns the cluster of those servers that have not been removed, or "" if there is not exactly one.
func (s *state) commonCluster(servers []string) (cluster string) {
	for _, name := range servers {
		record := s.member(name)
		if record == nil {
			continue
		}
		if cluster != "" && cluster != record.Cluster {
			return ""
		}
		cluster = record.Cluster
	}
	return cluster
}
