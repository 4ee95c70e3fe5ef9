package store

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/nats-io/nkeys"
	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/fork"
	"github.com/trellismq/trellis/sdk/storage"
)

// This file checks the account that a command uses, and names the others.

// jetStreamKind is the kind of JetStream's streams in the engine.
const jetStreamKind = "js"

func accountFlag() cli.Flag {
	return &cli.StringFlag{Name: "account", Value: config.DefaultAccount, Usage: "`ACCOUNT` that the stream belongs to"}
}

// mayHaveAccount reports false if the configuration lacks an account, and none of its authenticators defines any.
func (s *storeSet) mayHaveAccount(name string) bool {
	o := s.options
	if name == config.DefaultAccount || o.Account(name) != nil || o.AccountTemplate(name) != nil {
		return true
	}
	if configured.OperatorMode(o) {
		return nkeys.IsValidAccountID(name)
	}
	if len(o.Auth) == 0 {
		return false
	}
	registry, err := host.NewRegistry(s.drivers)
	if err != nil {
		return false
	}
	chain, err := host.Inspect(registry).Plan(o)
	return err == nil && chain.ResolvesAccounts()
}

func (s *storeSet) mayGetStreams(account string) bool {
	isSystem := account == configured.SystemAccount(s.options)
	return !isSystem && s.mayHaveAccount(account) && configured.MayUseJetStream(s.options, account)
}

// notEnabled is the error for an account that cannot get streams.
func (s *storeSet) notEnabled(account string) error {
	err := fmt.Errorf("JetStream is not enabled for account %q", account)
	if configured.OperatorMode(s.options) && !nkeys.IsValidAccountID(account) {
		return fmt.Errorf("%w: in operator mode, give the account's public key", err)
	}
	enabled := slices.Sorted(maps.Keys(configured.JetStreamAccounts(s.options)))
	if len(enabled) == 0 || !configured.JetStream(s.options) {
		return err
	}
	return fmt.Errorf("%w. These accounts have it: %s", err, printable.List(enabled))
}

// streamsByAccount has the sorted names of the streams of each account.
type streamsByAccount map[string][]string

// storedStreams opens all stores, and lists JetStream's streams. It leaves out strays, which have another history.
func (s *storeSet) storedStreams(ctx context.Context) (streamsByAccount, error) {
	return s.listStreams(ctx, jetStreamKind)
}

// exportableStreams is storedStreams with the strays.
func (s *storeSet) exportableStreams(ctx context.Context) (streamsByAccount, error) {
	return s.listStreams(ctx, jetStreamKind, fork.StrayKind(jetStreamKind))
}

func (s *storeSet) listStreams(ctx context.Context, kinds ...string) (streamsByAccount, error) {
	if err := s.openRest(ctx); err != nil {
		return nil, err
	}
	all := make(map[storage.LogID]engine.Name)
	for _, opened := range s.open {
		session, _ := opened.Session()
		names, err := engine.Names(ctx, session)
		if err != nil {
			return nil, fmt.Errorf("store %q: %w", opened.Name(), err)
		}
		maps.Copy(all, names)
	}
	return byAccount(all, kinds...), nil
}

func byAccount(streams map[storage.LogID]engine.Name, kinds ...string) streamsByAccount {
	all := make(streamsByAccount)
	for _, name := range streams {
		if slices.Contains(kinds, name.Kind) {
			all[name.Account] = append(all[name.Account], name.Stream)
		}
	}
	for account, names := range all {
		slices.Sort(names)
		all[account] = slices.Compact(names)
	}
	return all
}

// owners returns the sorted accounts that have a stream of some name.
func (all streamsByAccount) owners(stream string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(account string) bool {
		return !slices.Contains(all[account], stream)
	})
}

// otherAccounts ends a message about an account without streams.
func (all streamsByAccount) otherAccounts() string {
	if len(all) == 0 {
		return ""
	}
	return ". These accounts have some: " + printable.List(slices.Sorted(maps.Keys(all)))
}

// adviseOnAccount adds the commands that find a stream in other accounts to the error that one account lacks it.
func (all streamsByAccount) adviseOnAccount(cmd *cli.Command, stream string, lacks error) error {
	owners := all.owners(stream)
	if len(owners) == 0 {
		return lacks
	}
	return fmt.Errorf("%w. These accounts have a stream of that name: %s%s", lacks, printable.List(owners),
		remedy.ForEach(cmd, "account", owners))
}

// announceAccount says which account a command has chosen by itself.
func announceAccount(cmd *cli.Command, account string) {
	if !cmd.IsSet("account") {
		fmt.Fprintln(cmd.Root().ErrWriter, "account:", printable.Line(account))
	}
}
