package store

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	"github.com/trellismq/trellis/cmd/daemon"
	"github.com/trellismq/trellis/plugins/streams/serverbackup"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// This file has the keys with which backups are sealed and opened.

const (
	keyFileFlagName   = "key-file"
	clearTextFlagName = "clear-text"
)

func keyFileFlag() cli.Flag {
	return &cli.StringSliceFlag{
		Name: keyFileFlagName, TakesFile: true,
		Usage: "`FILE` with a key of a sealed backup, if the configuration lacks it; may be repeated",
	}
}

// backupKeys returns the keys of --key-file, and those of the configuration, if the command has one. That is read only
// for a sealed backup, since the command may lack its variables.
func backupKeys(cmd *cli.Command, drivers daemon.Drivers) (transfer.Keys, error) {
	given, err := keysOfFlag(cmd)
	if err != nil {
		return nil, err
	}
	return sync.OnceValues(func() ([][]byte, error) {
		if !cmd.IsSet("c") {
			return given, nil
		}
		_, plan, err := stopped.Load(cmd.String("c"), "", drivers)
		if err != nil {
			return given, fmt.Errorf("the keys of the configuration cannot be read: %w", err)
		}
		return slices.Concat(given, plan.Keys()), nil
	}), nil
}

func keysOfFlag(cmd *cli.Command) (keys [][]byte, _ error) {
	err := stopped.AsInvoker(func() error {
		for _, path := range cmd.StringSlice(keyFileFlagName) {
			inFile, err := store.KeysInFile(path)
			if err != nil {
				return fmt.Errorf("--%s: %w", keyFileFlagName, err)
			}
			keys = append(keys, inFile...)
		}
		return nil
	})
	return keys, err
}

func sealingOf(cmd *cli.Command) serverbackup.Sealing {
	return serverbackup.NewSealing(cmd.Bool(clearTextFlagName))
}

var errCannotSeal = errors.New("the server runs a release that cannot seal a backup: restart it with this one, " +
	"or add --" + clearTextFlagName)

// announceSeal says that the backup of one store needs a key.
func announceSeal(out io.Writer, name string) {
	fmt.Fprintf(out, "sealed with the key of store %q: keep that key as long as this backup\n", name)
}

// checkStaysSealed refuses to restore what was sealed into a store that is not, unless the command asks for that.
func checkStaysSealed(cmd *cli.Command, from transfer.Origin, into string, isSealed bool) error {
	if !from.IsSealed || isSealed || cmd.Bool(clearTextFlagName) {
		return nil
	}
	return fmt.Errorf("its data was sealed, but store %q would keep it in clear text: "+
		"restore it into a store with a seal, or add --%s", into, clearTextFlagName)
}
