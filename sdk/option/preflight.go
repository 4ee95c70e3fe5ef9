package option

// Preflight sets a rule that only "trellis config check" runs, on valid settings. It returns the error with which the
// driver would fail to open, as far as that is known without opening it: it may read files, but must not change any,
// nor connect to anything. A rule that every reader of the configuration must pass belongs in [Table.Check].
func (t *Table) Preflight(rule func(s *Settings) error) *Table {
	t.preflight = rule
	return t
}

// Preflight runs the rule of [Table.Preflight], if the table has one.
func (s *Settings) Preflight() error {
	if s.table.preflight == nil {
		return nil
	}
	return s.recovering(func() error { return s.table.preflight(s) })
}
