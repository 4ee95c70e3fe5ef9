package store

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/internal/streams/deploy/rollout"
	"github.com/trellismq/trellis/plugins/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file keeps a command without --store from reporting success for an empty default store beside a full one.

// checkDefaultStore fails if a command would save or check the default store, and only others have streams.
func (s *storeSet) checkDefaultStore(ctx context.Context, cmd *cli.Command) error {
	name := s.plan.Of(store.Default)
	others := s.otherStores(name)
	if cmd.String("store") != "" || len(others) == 0 {
		return nil
	}
	if has, err := s.hasStreams(ctx, name); has || err != nil {
		return nil // the command itself reports why the store cannot be read
	}
	full := slices.DeleteFunc(others, func(other string) bool {
		has, err := s.hasStreams(ctx, other)
		return !has && err == nil
	})
	return emptyDefaultStore(cmd, name, full)
}

// hasStreams asks the catalogue, or else the store itself.
func (s *storeSet) hasStreams(ctx context.Context, name string) (has bool, _ error) {
	if slices.ContainsFunc(s.catalogue.In(name), isStreamLog) {
		return true, nil
	}
	p := s.plan.Find(name)
	if p == nil || !isDurable(p) || lacksFiles(p) || s.catalogued && !p.IsShared() {
		return false, nil
	}
	opened, err := s.peek(storage.RequireExisting(ctx), p)
	if errors.Is(err, errNoData) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	session, _ := opened.Session()
	err = storage.EachLog(ctx, session, func(l *storage.LogInfo) error {
		has = has || isStreamLog(l.ID)
		return nil
	})
	return has, errors.Join(err, s.closeStore(ctx, opened))
}

func isStreamLog(id storage.LogID) bool {
	return id == store.StreamOfLog(id).MessageLog() && !rollout.IsModuleLog(id)
}

// checkRunningDefaultStore is checkDefaultStore for the stores of a running server. It returns the default one's name.
func checkRunningDefaultStore(cmd *cli.Command, stores []contents) (name string, _ error) {
	var full []string
	for _, s := range stores {
		isDefault := slices.Contains(s.Roles, store.Default.String())
		mayHaveStreams := s.Offline != "" || listsStreamLog(s)
		switch {
		case isDefault && mayHaveStreams:
			return s.Name, nil
		case isDefault:
			name = s.Name
		case mayHaveStreams && s.Survives != storage.SurvivesNothing.String():
			full = append(full, s.Name)
		}
	}
	if name == "" { // the server says why it has none
		return "", nil
	}
	return name, emptyDefaultStore(cmd, name, full)
}

func listsStreamLog(s contents) bool {
	for _, l := range s.Logs {
		id, err := hex.DecodeString(l.ID)
		if err != nil || len(id) != len(storage.LogID{}) || isStreamLog(storage.LogID(id)) {
			return true
		}
	}
	return false
}

// emptyDefaultStore returns the refusal of an empty default store, or nil if no other store is full.
func emptyDefaultStore(cmd *cli.Command, name string, full []string) error {
	if len(full) == 0 {
		return nil
	}
	commands := remedy.ForEach(cmd, "store", full)
	if cmd.Name == "backup" {
		commands = "\n  " + remedy.Command(cmd, []string{"--all"}, "store")
	}
	return fmt.Errorf("the default store %q has no streams, so this would leave out the data in %s. "+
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
