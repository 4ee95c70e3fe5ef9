package daemon

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

// This file holds what command line tools share with the server.

const (
	// BackupVerb asks the admin socket for a backup of the store named by the query parameter "store".
	BackupVerb = wiring.BackupVerb
	// BackupRecords is the response header that holds the number of records in a backup.
	BackupRecords = wiring.BackupRecords
	// BackupFailure is the response trailer that holds the error of an incomplete backup.
	BackupFailure = wiring.BackupFailure
)

// AdminAnswer is the JSON body of a response on the admin socket. It has the fields Data and Error.
type AdminAnswer node.AdminResponse

// MissingError lists, in its field Features, the features that a configuration uses and a program lacks.
type MissingError node.MissingError

// Error returns one line per feature, with the option that needs it and its position.
func (e *MissingError) Error() string { return (*node.MissingError)(e).Error() }

// OpenStores are the stores that a server or a command has opened.
type OpenStores streamhost.OpenStores

// Missing returns a *[MissingError] if a server would refuse o because it uses features that
// no built-in module implements.
func Missing(o *config.Options) error {
	if missing, ok := errors.AsType[*node.MissingError](standard.Modules().CheckFeatures(o)); ok {
		return (*MissingError)(missing)
	}
	return nil
}

// Plan checks the driver settings in o without running any external plugin. It returns a line for each thing that it
// could not check. An error in the configuration is an *option.InvalidError.
func Plan(o *config.Options, registry *host.Registry) (unchecked []string, err error) {
	return standard.Modules().CheckDrivers(o, registry)
}

// CacheDir returns the directory in which plugin runtimes cache compiled code, or "" if there is none.
func CacheDir() string { return node.CacheDir() }

// Shelves returns the stores in the form that the engine uses.
func Shelves(s OpenStores) engine.Stores { return streamhost.NewStoreSet(s) }

// AtRest calls do with the streams of the account owner while no server runs. The configured limits apply. New streams
// go to the named store unless they name another.
func AtRest(
	ctx context.Context, o *config.Options, in engine.Options, owner, store string,
	do func(*jetstream.UnservedAccount) error,
) error {
	return jetstream.AtRest(ctx, o, in, owner, store, do)
}
