package meta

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
