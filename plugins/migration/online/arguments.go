package online

import (
	"context"
	"fmt"
	"slices"
)

// This file finds the arguments that would make a command act on other streams than the operator means.

// unknownExclusions returns a problem for each excluded name that neither side has.
func (m *Migration) unknownExclusions(ctx context.Context) (problems []string, err error) {
	unknown := slices.Clone(m.options.Exclude)
	var oldSides, newSides []*client
	for _, a := range m.accounts {
		oldSides = append(oldSides, a.from)
		if a.to != nil {
			newSides = append(newSides, a.to)
		}
	}
	for _, side := range slices.Concat(oldSides, newSides) { // a rollback should not need the new side
		if len(unknown) == 0 {
			break
		}
		var l *listing[*streamInfo]
		err := m.persist(ctx, func(ctx context.Context) (err error) {
			l, err = side.streams(ctx)
			return err
		})
		if err != nil {
			return nil, err
		}
		names := l.names()
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return slices.Contains(names, name) })
	}
	for _, name := range unknown {
		problems = append(problems, fmt.Sprintf("--exclude %q names no stream: give the flag once for each stream, "+
			"with its exact name", name))
	}
	return problems, nil
}

// checkNotSwapped fails if a cutover has closed streams of the account's new side, and none of its old side. It passes
// if a side does not answer, because a rollback reports that itself.
func (a *account) checkNotSwapped(ctx context.Context) error {
	if a.to == nil {
		return nil
	}
	originals, err := a.from.streams(ctx)
	if err != nil || len(originals.absent) > 0 || hasClosedOriginal(originals) {
		return nil
	}
	copies, err := a.to.streams(ctx)
	if err == nil && hasClosedOriginal(copies) {
		return finalf("a cutover has closed streams of the new side, and none of the old side: are --from and --to " +
			"swapped? A rollback takes the same ones as its cutover")
	}
	return nil
}

func hasClosedOriginal(l *listing[*streamInfo]) bool {
	for _, s := range l.found {
		if s.closure != nil && !s.closure.RolledBack {
			return true
		}
	}
	return false
}
