package meta

// WitnessedFounding reports whether this process has taken part in founding its cluster. Every assignment is then
// younger than the process, so none of its groups can have run on this server before. It is false after a rescue of the
// meta group, and after [Cluster.ForgetFounding].
func (c *Cluster) WitnessedFounding() bool {
	agreed := c.bootstrap.agreed.Load()
	return agreed != nil && *agreed == c.bootstrap.currentIdentity().Cluster && c.Generation() == 0
}

// ForgetFounding is for the owner of this server's replicas to call when it ends, since its successor does not know
// which groups have run.
func (c *Cluster) ForgetFounding() { c.bootstrap.agreed.Store(nil) }
