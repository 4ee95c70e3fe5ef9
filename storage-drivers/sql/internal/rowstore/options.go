package rowstore

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/textfile"
)

// The values of the option sync.
const (
	SyncAlways   = "always"
	SyncInterval = "interval"
)

// Options that all SQL drivers have.
var (
	Sync = option.Text("sync").Default(SyncAlways).
		Doc("always: sync before acknowledging. interval: the last writes may be lost with the power.").
		Check(func(n *option.Node, when string) {
			if when != SyncAlways && when != SyncInterval {
				n.Errorf("sync must be %q or %q, not %q", SyncAlways, SyncInterval, when)
			}
		})
	Readers = option.Number("readers").Default(4).Unit("connections").
		Doc("Most connections for reading; one more is used for writing.").
		Check(atLeast(int64(1)))
	Timeout = option.Duration("timeout").Default(30 * time.Second).
		Doc("How long a transaction may take until the store stops.").
		Check(atLeast(time.Millisecond))
	Pending = option.Size("max_pending").Default(64 << 20).
		Doc("Most bytes of batches that wait to be written.").
		Check(atLeast(int64(1)))
)

// atLeast returns the check of an option with a minimum value.
func atLeast[V int64 | time.Duration](least V) func(*option.Node, V) {
	return func(n *option.Node, v V) {
		if v < least {
			n.Errorf("%s must be at least %v", n.Key, least)
		}
	}
}

// Limits are the limits of a row on every database. A record must fit into one statement.
var Limits = storage.Limits{Record: 256 << 20, Subject: 1<<16 - 1, Label: 1<<16 - 1}

// Options of the drivers that connect to a server.
var (
	DSN = option.Text("dsn").Secret().AlwaysReloads().
		Doc("Database connection string.")
	DSNFile = option.Text("dsn_file").AlwaysReloads().
		Doc("File that holds the connection string, in place of dsn.")
	TakeOver = option.Switch("take_over").AlwaysReloads().
			Doc("Lets a starting server take the store from one that still runs, instead of refusing to start.")
	Prefix = option.Text("prefix").Default("trellis_").
		Doc("Prefix of all table and view names, so that several stores can share a database.").
		Check(func(n *option.Node, prefix string) {
			if !prefixForm.MatchString(prefix) {
				n.Errorf(
					"%s must be at most 32 lower-case letters, digits and underscores, with a letter first, not %q",
					n.Key, prefix)
			}
		})
)

var prefixForm = regexp.MustCompile(`^([a-z][a-z0-9_]{0,31})?$`)

// ConnectionString returns the value of dsn, or the contents of dsn_file.
func ConnectionString(settings *option.Settings) (string, error) {
	dsn, file := DSN.Get(settings), DSNFile.Get(settings)
	if (dsn == "") == (file == "") {
		return "", errors.New("one of dsn and dsn_file must be set")
	}
	if file == "" {
		return dsn, nil
	}
	text, err := textfile.Read(file)
	if err != nil {
		return "", fmt.Errorf("dsn_file: %w", err)
	}
	dsn = strings.TrimSpace(string(text))
	if dsn == "" {
		return "", fmt.Errorf("dsn_file %q is empty", file)
	}
	return dsn, nil
}

// Configure returns the Config for the common options.
func Configure(settings *option.Settings, dialect *Dialect) Config {
	return Config{
		Dialect: dialect,
		Budget:  int(min(Pending.Get(settings), math.MaxInt)),
		Timeout: Timeout.Get(settings),
		Readers: int(min(Readers.Get(settings), 1<<20)),
	}
}
