package meta

// Founding tells whether this process has taken part in founding its cluster. Every assignment is then younger than the
// process, so none of its groups can have run on this server before.
type Founding struct{ *Cluster }

// Witnessed reports whether that is so. It is not after a rescue of the meta group, or after [Founding.Forget].
func (f Founding) Witnessed() bool {
	agreed := f.bootstrap.agreed.Load()
	return agreed != nil && *agreed == f.bootstrap.currentIdentity().Cluster && f.Generation() == 0
}

// Forget is for the owner of this server's replicas to call when it ends, since its successor does not know which
// groups have run.
func (f Founding) Forget() { f.bootstrap.agreed.Store(nil) }
