package store

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/shellword"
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
	keep := "Keep `" + blockText(old.Name, old) + "` in the storage block"
	if old.written == nil {
		keep = "Leave its role unchanged"
	}
	switch {
	case current.moveTarget(old.Name) != "" && next.moveTarget(old.Name) != "":
		return keep + ", until the log or `trellis doctor` says that it can be removed"
	case heir == nil || old.persistent() && !heir.persistent():
		return keep + ", until its data is deleted or has moved to a persistent store"
	case sameLocation(old, heir):
		return "A store cannot be renamed. " + keep
	case old.written != nil && heir.Name == Implicit:
		return fmt.Sprintf("First write `%s, default: %s` in the storage block, reload, and run `%s`",
			blockText(old.Name, old), Implicit, current.moveCommand(old.Name, heir.Name))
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
	refusal := fmt.Errorf("%w: another driver does not take over %s", errStoreChanges, cmp.Or(held, "its data"))
	changed := next.find(old.Name)
	if !changed.takesMoveFrom() {
		return fmt.Errorf("%w. Keep `%s` in the storage block, and give the new store another name",
			refusal, blockText(old.Name, old))
	}
	name := old.Name + "2"
	for n := 3; next.find(name) != nil; n++ {
		name = old.Name + strconv.Itoa(n)
	}
	return fmt.Errorf("%w. %s", refusal, entriesAdvice(next, old, changed, name))
}

// entriesAdvice gives the entries that move the data of old to a store of the next plan, which they call name.
func entriesAdvice(next *Plan, old, heir *Planned, name string) string {
	entries := []string{blockText(old.Name, old), blockText(name, heir, "move_from: "+configWord(old.Name))}
	for _, role := range Roles() {
		mayFollowDefault := role == Streaming || role == Replicated && !next.namesReplicated
		implied := mayFollowDefault && next.Of(role) == next.Of(Default)
		if next.Of(role) == heir.Name && !implied {
			entries = append(entries, role.String()+": "+configWord(name))
		}
	}
	advice := fmt.Sprintf("To move the data, write this in the storage block instead, and remove %q when empty: `%s`",
		old.Name, strings.Join(entries, ", "))
	if strings.Contains(advice, ": ...") {
		advice += `. Replace each "..." with the value that you had written`
	}
	if decrypts(old, heir) {
		advice += fmt.Sprintf(". Store %q is encrypted, so give %q a `seal` block too", old.Name, name)
	}
	return advice
}

// leftBehindNote says that data does not follow the default role from one store to another.
func (p *Plan) leftBehindNote(from, to *Planned, held string) string {
	note := fmt.Sprintf("New streams go to store %q, but store %q keeps %s", to.Name, from.Name, held)
	if !from.persistent() {
		note += ". It is volatile, so the next restart loses that data"
	}
	switch {
	case to.takesMoveFrom():
		return fmt.Sprintf("%s. To move the data, add `move_from: %s` to store %q and reload, or run `%s`",
			note, configWord(from.Name), to.Name, p.moveCommand(from.Name, to.Name))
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
var publicSettings = []string{"driver", "process", "wasm", "dir", "file", "dsn_file", "sync", "sync_interval"}

// blockText returns a store's block with further settings. It has "..." for each value that may be a secret.
func blockText(name string, p *Planned, further ...string) string {
	var settings []string
	for _, f := range cmp.Or(p.written, new(option.Value)).Fields {
		value := "..."
		if f.Value.Kind == option.String && slices.Contains(publicSettings, strings.ToLower(f.Key)) {
			value = configWord(f.Value.Text)
		}
		settings = append(settings, configWord(f.Key)+": "+value)
	}
	return fmt.Sprintf("%s { %s }", configWord(name), strings.Join(append(settings, further...), ", "))
}

var (
	bareWord      = regexp.MustCompile(`^[A-Za-z][\w.-]*$`)
	reservedWords = []string{"true", "false", "on", "off", "yes", "no", "include"}
)

// configWord quotes a text if a configuration file would read it as something else.
func configWord(text string) string {
	if bareWord.MatchString(text) && !slices.Contains(reservedWords, strings.ToLower(text)) {
		return text
	}
	return strconv.Quote(text)
}
