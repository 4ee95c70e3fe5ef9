package store

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file words what to write or run in place of an edit that would leave data behind.

// removalAdvice says how to empty a store that the next plan lacks.
func removalAdvice(current, next *Plan, old *Planned) string {
	heir := next.find(next.Of(Default))
	for _, role := range Roles() {
		if current.Of(role) == old.Name {
			heir = cmp.Or(next.find(next.Of(role)), heir)
			break
		}
	}
	for i := range next.Stores { // a store without a role may be renamed too
		if added := &next.Stores[i]; current.find(added.Name) == nil && sameLocation(old, added) {
			heir = added
		}
	}
	keep := "Keep " + next.inStorage(storeBlock(old.Name, old))
	if old.written == nil {
		keep = "Leave its role unchanged"
	}
	switch {
	case current.moveTarget(old.Name) != "" && next.moveTarget(old.Name) != "":
		return keep + ", until the log or `trellis doctor` says that it can be removed"
	case heir == nil || old.persistent() && !heir.persistent():
		return keep + ", until its data is deleted or has moved to a persistent store"
	case sameLocation(old, heir):
		return renameAdvice(next, old, heir)
	case old.written != nil && heir.Name == Implicit:
		return fmt.Sprintf("Move its data to the implicit store in store_dir, whose name is %q. "+
			"First write %s.\n  Then reload, run `%s`, and remove %q", Implicit,
			next.inStorage(storeBlock(old.Name, old), snippet.Set("default", Implicit)),
			current.moveCommand(old.Name, heir.Name), old.Name)
	case old.written == nil || !heir.takesMoveFrom():
		return fmt.Sprintf("%s, reload, and empty it with `%s`", keep, current.moveCommand(old.Name, heir.Name))
	}
	return entriesAdvice(next, old, heir, heir.Name)
}

func sameLocation(a, b *Planned) bool {
	if a.path() != "" && b.path() != "" {
		return sameDir(a.path(), b.path())
	}
	return a.persistent() && option.Same(a.written, b.written)
}

// driverChangeError refuses another driver for an open store. held names its live data, and may be empty.
func driverChangeError(next *Plan, old *Planned, held string) error {
	refusal := fmt.Errorf("%w. A new driver would start empty, without %s", errStoreChanges, cmp.Or(held, "its data"))
	changed := next.find(old.Name)
	if !changed.takesMoveFrom() {
		return fmt.Errorf("%w.\n  Keep %s, and give the new store another name",
			refusal, next.inStorage(storeBlock(old.Name, old)))
	}
	name := old.Name + "2"
	for n := 3; next.find(name) != nil; n++ {
		name = old.Name + strconv.Itoa(n)
	}
	return fmt.Errorf("%w.\n  %s", refusal, entriesAdvice(next, old, changed, name))
}

// entriesAdvice gives the entries that move the data of old to a store of the next plan, which they call name.
func entriesAdvice(next *Plan, old, heir *Planned, name string, further ...snippet.Setting) string {
	further = append(further, moveFrom(old.Name))
	entries := []snippet.Setting{storeBlock(old.Name, old), storeBlock(name, heir, further...)}
	for _, role := range Roles() {
		mayFollowDefault := role == Streaming || role == Replicated && !next.namesReplicated
		implied := mayFollowDefault && next.Of(role) == next.Of(Default)
		if next.Of(role) == heir.Name && !implied {
			entries = append(entries, snippet.Set(role.String(), name))
		}
	}
	advice := fmt.Sprintf("To move the data, write this in %s instead, and reload: %s",
		next.syntax().Place("storage"), next.syntax().Format(entries...))
	if strings.Contains(advice, " ...") {
		advice += `. Replace each "..." with the value that you had written`
	}
	if decrypts(old, heir) {
		advice += fmt.Sprintf(". Store %q is encrypted, so give %q a `seal` block too", old.Name, name)
	}
	return advice + fmt.Sprintf(".\n  Remove %q later, when the log or doctor says that it can be removed", old.Name)
}

// leftBehindNote says that data does not follow the default role from one store to another.
func (p *Plan) leftBehindNote(from, to *Planned, held string) string {
	note := fmt.Sprintf("New streams go to store %q, but store %q keeps %s", to.Name, from.Name, held)
	if !from.persistent() {
		note += ". It is volatile, so the next restart loses that data"
	}
	switch {
	case to.takesMoveFrom():
		return fmt.Sprintf("%s. To move the data, add %s to store %q and reload, or run `%s`",
			note, p.syntax().Format(moveFrom(from.Name)), to.Name, p.moveCommand(from.Name, to.Name))
	case to.persistent() || !from.persistent():
		return note + ". To move the data, run `" + p.moveCommand(from.Name, to.Name) + "`"
	}
	return note + ". The data cannot move to a volatile store"
}

// MoveCommand returns the command that moves a store of this server. Internal use: only the server needs it.
func (s *Stores) MoveCommand(from, to string) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.plan.moveCommand(from, to)
}

func (p *Plan) moveCommand(from, to string) string {
	command := fmt.Sprintf("trellis store move --from %s --to %s", shellword.Quote(from), shellword.Quote(to))
	if p.configFile == "" {
		return command
	}
	return command + " -c " + shellword.Quote(absolute(p.configFile))
}

func (p *Planned) persistent() bool { return p.Driver.Describe().Capabilities&storage.Persistent != 0 }

func (p *Planned) takesMoveFrom() bool { return p.written != nil && p.persistent() }

// publicSettings are the texts in a store's block that hold no secret.
var publicSettings = []string{"driver", "process", "wasm", "dir", "file", "dsn_file", "prefix", "sync", "sync_interval"}

// storeBlock returns a store's block with further settings. It elides each value that may be a secret.
func storeBlock(name string, p *Planned, further ...snippet.Setting) snippet.Setting {
	var settings []snippet.Setting
	for _, f := range cmp.Or(p.written, new(option.Value)).Fields {
		setting := snippet.Set(f.Key, snippet.Elided{})
		if f.Value.Kind == option.String && slices.Contains(publicSettings, strings.ToLower(f.Key)) {
			setting = snippet.Set(f.Key, f.Value.Text)
		}
		settings = append(settings, setting)
	}
	return snippet.Block(name, append(settings, further...)...)
}

func moveFrom(store string) snippet.Setting { return snippet.Set("move_from", store) }

func (p *Plan) syntax() snippet.Syntax { return snippet.For(p.configFile) }

// inStorage gives entries of the storage block, and says where they belong.
func (p *Plan) inStorage(entries ...snippet.Setting) string {
	text := p.syntax().Format(entries...) + " in " + p.syntax().Place("storage")
	if strings.Contains(text, " ...") {
		text += `, with the value that you had written for each "..."`
	}
	return text
}
