package store

import (
	"cmp"
	"context"
	"fmt"
)

// This file keeps two stores of a server out of the same database tables. Files have a lock that refuses the second
// store. A database lets it take over, which would stop the streams of the first.

// tableSet is where a store is in a database server.
type tableSet struct{ driver, prefix, dsn, dsnFile string }

// tables returns false unless the store has a compiled-in driver with the options of a database server.
func (p *Planned) tables() (tableSet, bool) {
	d, settings := p.local()
	lacks := func(name string) bool { return d.Options.Lookup(name) == nil }
	if p.origin != "" || lacks("prefix") || lacks("dsn") || lacks("dsn_file") {
		return tableSet{}, false
	}
	return tableSet{d.Name, settings.String("prefix"), settings.String("dsn"), settings.String("dsn_file")}, true
}

func sameTablesError(name, other string) error {
	return fmt.Errorf("store %q has the same tables as store %q: give the new one another `prefix` or database",
		name, other)
}

// checkTables reports the stores whose settings name the same tables.
func (p *planner) checkTables() {
	owners := make(map[tableSet]string)
	for _, s := range p.plan.Stores {
		tables, known := s.tables()
		if owner, taken := owners[tables]; known && taken {
			p.report.Errorf(s.Pos, "%v", sameTablesError(s.Name, owner))
		}
		owners[tables] = s.Name
	}
}

// checkTablesAreFree refuses an added store whose connection string is another way to the tables of an open store.
func (c *change) checkTablesAreFree(ctx context.Context, added *Planned) error {
	tables, known := added.tables()
	if !known || c.stores.plan.find(added.Name) != nil {
		return nil
	}
	_, settings := added.local()
	for _, other := range c.plan.Stores {
		managed := cmp.Or(c.stores.open[other.Name], c.opened[other.Name])
		if managed == nil || managed.planned.Driver.Describe().Name != tables.driver {
			continue
		}
		used, known := managed.planned.tables()
		reloader := managed.store.reloader()
		if !known || used.prefix != tables.prefix || reloader == nil {
			continue
		}
		// The driver accepts only a connection string that leads to its store. Nothing changes without the commit.
		if _, err := reloadCredentials(ctx, reloader, settings); err == nil {
			return fmt.Errorf("%v: %w", added.Pos, sameTablesError(added.Name, other.Name))
		}
	}
	return nil
}
