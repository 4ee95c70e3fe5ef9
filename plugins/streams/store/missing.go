package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/storage"
)

// MissingError says that a store lacks logs that the catalogue lists for it.
type MissingError struct {
	Logs []storage.LogID

	store, location, catalogue string
	example                    string       // the label of one of the logs, if any has one
	held                       []labeledLog // what the store has
	linkAdvice                 string       // see adviceOnLink
	setAside                   bool         // the store has replaced a damaged one, for which replicas still wait
	known                      bool         // the catalogue lists the identity of the store
	syntax                     snippet.Syntax
}

func (e *MissingError) Error() string {
	lines := []string{fmt.Sprintf("store %q %s lacks data of this server. "+
		"Check that its volume is mounted and its path is right", e.store, e.location)}
	listed := fmt.Sprintf("It lacks %d of the logs that %s lists for it", len(e.Logs), e.catalogue)
	if e.example != "" {
		listed += fmt.Sprintf(", such as %q", e.example)
	}
	lines = append(lines, listed+". A relative path depends on the working directory.")
	if e.linkAdvice != "" {
		lines = append(lines, e.linkAdvice)
	}
	if e.setAside {
		lines = append(lines, "If the files that were set aside have taken the place of its newer ones, restore a "+
			"backup of those with `trellis store restore --keep-set-aside`.")
	}
	lines = append(lines, moveAdvice(e.store, e.syntax)...)
	lines = append(lines, "Only if the data is lost, run `trellis store restore`, or `trellis store repair`. "+
		"`trellis doctor -c FILE` shows what is missing, and the exact commands")
	return strings.Join(lines, "\n  ")
}

// moveAdvice says, in lines, how to give a store's data to another driver or location.
func moveAdvice(name string, syntax snippet.Syntax) []string {
	return []string{
		fmt.Sprintf("If you have changed its driver or location: put the old settings of %q back, and "+
			"add the new ones as a second store NEW with %s.", name, syntax.Format(moveFrom(name))),
		fmt.Sprintf("Without move_from, run `trellis store move --from %s --to NEW -c CONFIG` while the server runs, "+
			"or `trellis store migrate -c CONFIG --from %[1]s --to NEW` while it is stopped.", shellword.Quote(name)),
	}
}

// OpenListed opens the store and compares it with a catalogue, which it then keeps up to date. If logs are missing it
// fails with a [*MissingError], unless the caller accepts that: then it returns both the store and that error.
func (p *Planned) OpenListed(ctx context.Context, log *slog.Logger, c *Catalogue, accept bool) (*Store, error) {
	s, _, err := p.openListed(ctx, clock.System(), log, c, accept)
	return s, err
}

// openListed is OpenListed, and also returns the logs that the store holds.
func (p *Planned) openListed(
	ctx context.Context, clk clock.Clock, log *slog.Logger, c *Catalogue, accept bool,
) (*Store, []labeledLog, error) {
	listed, opening := c.In(p.Name), ctx
	if len(listed) > 0 && !accept {
		opening = storage.RequireExisting(ctx)
	}
	s, err := p.open(opening, clk, log, c)
	if errors.Is(err, storage.ErrNoStore) {
		return nil, nil, p.missing(c, listed, nil)
	}
	if err != nil {
		return nil, nil, err
	}
	held, err := s.allLogs(ctx)
	if err == nil {
		err = s.loadSuccessor(ctx)
	}
	var lost []storage.LogID
	if err == nil {
		lost, err = s.lostLogs(c, held)
	}
	if err == nil && len(lost) > 0 {
		missing := p.missing(c, lost, held)
		missing.known = s.isKnownTo(ctx, c)
		err = missing
		if accept {
			return s, held, err
		}
		if unfinished := s.Finished(ctx); unfinished != nil { // the cause, and it has another remedy
			err = unfinished
		}
	}
	if err != nil {
		_, closeErr := s.Close(context.WithoutCancel(ctx))
		return nil, nil, errors.Join(err, closeErr)
	}
	return s, held, nil
}

// lostLogs returns the logs that a store should hold and does not. Normally only confirmed logs count. If the store is
// evidently not the one they were placed in, all absent logs count.
func (s *Store) lostLogs(c *Catalogue, held []labeledLog) ([]storage.LogID, error) {
	entries := c.entries()
	// A Raft log proves nothing: its group creates it before the catalogue lists it.
	foreign := slices.ContainsFunc(held, func(l labeledLog) bool { return !isRaftLog(l.id) })
	if mistake.RaftLogIsForeign.Planted() {
		foreign = len(held) > 0
	}
	for _, l := range held {
		if _, known := entries[l.id]; known || c.former[l.id] && !mistake.RaftLogIsForeign.Planted() {
			foreign = false
		}
		delete(entries, l.id)
	}
	s.mu.Lock()
	fresh := s.opening.Epoch == 1 && s.opening.Previous == storage.State{}
	s.mu.Unlock()
	replaced := s.persistent() && (fresh || foreign)
	var lost []storage.LogID
	for id, p := range entries {
		if p.store == s.name && (replaced || p.state == logConfirmed) {
			lost = append(lost, id)
		}
	}
	// Confirm them, because at the next attempt the store no longer looks new.
	return lost, c.setState(s.name, lost, logConfirmed, true, logPlaced)
}

func (s *Store) persistent() bool { return s.description.Capabilities&storage.Persistent != 0 }

func (p *Planned) missing(c *Catalogue, lost []storage.LogID, held []labeledLog) *MissingError {
	e := &MissingError{Logs: lost, held: held, store: p.Name, location: p.location(), catalogue: absolute(c.path)}
	entries := c.entries()
	for _, id := range lost {
		e.example = max(e.example, entries[id].label)
	}
	e.linkAdvice = p.adviceOnLink(c)
	e.syntax = p.syntax
	e.setAside = len(c.SetAside(p.Name)) > 0
	return e
}

const sqliteDriver = "sqlite"

// pathOptions are the options that hold the path of a store, by driver.
var pathOptions = map[string]string{fileDriver: "dir", sqliteDriver: "file"}

// location describes where the store is, for error messages.
func (p *Planned) location() string {
	if path := p.path(); path != "" {
		return "in " + absolute(path)
	}
	return "of the driver " + p.Driver.Describe().Name
}

// path returns a store's file or directory as it is configured, or "" if the driver has none.
func (p *Planned) path() string {
	d, settings := p.local()
	if name := pathOptions[d.Name]; name != "" && d.Options.Lookup(name) != nil {
		return settings.String(name)
	}
	return ""
}

func absolute(path string) string {
	if path == "" {
		return ""
	}
	return abspath.OrGiven(path)
}
