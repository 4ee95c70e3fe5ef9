package streamhost

import (
	"path/filepath"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// ImportDirectories returns the store directory, and the JetStream directory that nats-server would use with the same
// configuration. It reports false if there is none.
func ImportDirectories(o *config.Options) (dir, source string, possible bool) {
	if !configured.JetStream(o) || o.Storage != nil && !configured.StoreDir(o) {
		return "", "", false
	}
	dir = store.Directory(o)
	if !configured.StoreDir(o) { // the default directory already ends with the name below
		return dir, dir, true
	}
	return dir, filepath.Join(dir, "jetstream"), true
}

// ImportAccounts returns the names of the accounts that nats-server would have with the same configuration.
func ImportAccounts(o *config.Options) (names []string) {
	for _, a := range o.Accounts {
		names = append(names, a.Name)
	}
	return names
}
