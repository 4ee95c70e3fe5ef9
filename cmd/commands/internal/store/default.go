package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file keeps a command without --store from reporting success for an empty default store beside a full one.

// holding ranks what a store holds.
type holding int

const (
	noStore holding = iota // it has not been created
	noStreams
	// onlyMQTT is the state of MQTT, whose streams the first device creates in a new default store.
	onlyMQTT
	// userStreams is also what a store that cannot be read is taken to hold.
	userStreams
)

func holdingOf(id storage.LogID, label string) holding {
	switch {
	case id != store.StreamOfLog(id).MessageLog() || rollout.IsModuleLog(id):
		return noStreams
	case strings.Contains(label, "/"+mqttPrefix):
		return onlyMQTT
	}
	return userStreams
}

// checkDefaultStore fails if a command would export or check the default store, and only others have streams.
func (s *storeSet) checkDefaultStore(ctx context.Context, cmd *cli.Command) error {
	name := s.plan.Of(store.Default)
	others := s.otherStores(name)
	if cmd.String("store") != "" || len(others) == 0 {
		return nil
	}
	own := s.listedIn(name)
	if own < userStreams { // the catalogue does not list an old copy
		own = max(own, s.foundIn(ctx, name))
	}
	var full []string
	for _, other := range others {
		held := s.listedIn(other)
		p := s.plan.Find(other)
		if isListed := s.catalogued && (p == nil || !p.IsShared()); !isListed && own < userStreams {
			held = max(held, s.foundIn(ctx, other))
		}
		if held > max(own, noStreams) {
			full = append(full, other)
		}
	}
	if err := emptyDefaultStore(cmd, name, own, full); err != nil {
		return cmp.Or(s.plan.Settled(), err) // an interrupted migration is the cause, and has another remedy
	}
	return nil
}

// listedIn asks the catalogue what a store holds.
func (s *storeSet) listedIn(name string) (held holding) {
	s.catalogue.Each(func(id storage.LogID, store, label string) {
		if store == name {
			held = max(held, holdingOf(id, label))
		}
	})
	return held
}

// foundIn asks a store itself what it holds.
func (s *storeSet) foundIn(ctx context.Context, name string) (held holding) {
	p := s.plan.Find(name)
	if p == nil || !isDurable(p) {
		return noStreams
	}
	if lacksFiles(p) {
		return noStore
	}
	opened, err := s.peek(storage.RequireExisting(ctx), p)
	if errors.Is(err, errNoData) {
		return noStore
	}
	if err != nil {
		return userStreams
	}
	held = noStreams
	opened.RevealOldCopy()
	session, _ := opened.Session()
	err = storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		held = max(held, holdingOf(l.ID, l.Label))
		return nil
	})
	if errors.Join(err, s.closeStore(ctx, opened)) != nil {
		return userStreams
	}
	return held
}

// runningDefaultStore returns the name of a running server's default store, or "" if it has none.
func runningDefaultStore(stores []contents) string {
	i := slices.IndexFunc(stores, func(s contents) bool { return slices.Contains(s.Roles, store.Default.String()) })
	if i < 0 {
		return ""
	}
	return stores[i].Name
}

// emptyDefaultStore returns the refusal of an empty default store, or nil if no other store is full.
func emptyDefaultStore(cmd *cli.Command, name string, own holding, full []string) error {
	if len(full) == 0 {
		return nil
	}
	commands := remedy.ForEach(cmd, "store", full)
	if own == noStore {
		return fmt.Errorf("the default store %q does not exist yet, and the data is in %s. Run:%s",
			name, storeTitles(full), commands)
	}
	return fmt.Errorf("the default store %q has none of your streams, so this would leave out the data in %s. "+
		"If you mean the empty store, add --store %[1]s. Otherwise run:%[3]s", name, storeTitles(full), commands)
}

func storeTitles(names []string) string {
	titles := make([]string, len(names))
	for i, name := range names {
		titles[i] = fmt.Sprintf("store %q", name)
	}
	return strings.Join(titles, ", ")
}

// announceChecked says which store a command has chosen to check, if there are others.
func (s *storeSet) announceChecked(cmd *cli.Command, name string) {
	announceSource(cmd, name)
	if others := s.otherStores(name); len(others) > 0 && cmd.String("store") == "" {
		fmt.Fprintf(s.notes, "not checked: %s; choose one with --store\n", storeTitles(others))
	}
}

// announceSource says which store a command has chosen by itself.
func announceSource(cmd *cli.Command, name string) {
	if cmd.String("store") == "" && name != "" {
		fmt.Fprintf(cmd.Root().ErrWriter, "source: store %q\n", name)
	}
}
