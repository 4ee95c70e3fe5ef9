package store_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// layered is a driver whose stores are sessions of the layer above another driver.
type layered struct {
	storage.Driver
	master *seal.Master
}

// Describe tells the limits that the layer leaves.
func (d layered) Describe() storage.Description {
	description := d.Driver.Describe()
	if d.master != nil {
		description.Limits = store.SealedLimits(description.Limits)
	}
	return description
}

// Open opens a store and begins a session of it.
func (d layered) Open(ctx context.Context, settings *option.Settings, h host.Host) (storage.Store, storage.Opening, error) {
	whole, err := store.Open(ctx, store.Options{Name: "main", Driver: d.Driver, Settings: settings, Host: h, Master: d.master})
	if err != nil {
		return nil, storage.Opening{}, err
	}
	session, opening := whole.Session()
	return &only{session, whole}, opening, nil
}

// only is a store with one session.
type only struct {
	*store.Session
	store *store.Store
}

// Close closes both.
func (o *only) Close(ctx context.Context) (storage.State, error) {
	state, err := o.Session.Close(ctx)
	_, closing := o.store.Close(ctx)
	return state, errors.Join(err, closing)
}

// below are the drivers that the layer is checked above.
var below = map[string]storagetest.Suite{
	"memory": {Driver: memory.Driver{}, Settings: func(testing.TB) string { return `{}` }, Histories: 60},
	"file": {
		Driver: file.Driver{}, Class: storage.SurvivesPower, Histories: 10,
		Settings: func(t testing.TB) string { return fmt.Sprintf(`{"dir": %q, "journal_size": "4M"}`, t.TempDir()) },
	},
	"sqlite": {
		Driver: sqlite.Driver{}, Class: storage.SurvivesPower, Histories: 8, Slow: true,
		Settings: func(t testing.TB) string { return fmt.Sprintf(`{"file": %q}`, filepath.Join(t.TempDir(), "store.db")) },
	},
	"postgres": {Driver: postgres.Driver{}, Class: storage.SurvivesPower, Histories: 10, Slow: true},
	"mysql":    {Driver: mysql.Driver{}, Class: storage.SurvivesPower, Histories: 10, Slow: true},
}

// smallMatrix lists the combinations of driver and cipher that run at the default size.
var smallMatrix = []string{"memory/plain", "memory/aes", "memory/chachapoly", "file/plain"}

var tables atomic.Uint64

// servers are what some of the drivers need.
var servers = map[string]dbserver.Kind{"postgres": dbserver.Postgres, "mysql": dbserver.MariaDB}

// served starts a database server, and returns what makes settings of new stores in it.
func served(t *testing.T, kind dbserver.Kind) func(testing.TB) string {
	if testing.Short() {
		t.Skipf("%s takes long", kind.Name)
	}
	dsn := testdb.Start(t, kind).DSN
	return func(testing.TB) string { return fmt.Sprintf(`{"dsn": %q, "prefix": "layer%d_"}`, dsn, tables.Add(1)) }
}

// The layer passes what its drivers pass, sealed and unsealed. What the two ciphers differ in is seen above one of them.
func TestConformance(t *testing.T) {
	masters := map[string]*seal.Master{
		"plain": nil, "aes": {Key: []byte("k"), Cipher: seal.AES}, "chachapoly": {Key: []byte("k"), Cipher: seal.ChaCha},
	}
	for name, suite := range below {
		for cipher, master := range masters {
			if name != "memory" && cipher == "aes" {
				continue
			}
			t.Run(name+"/"+cipher, func(t *testing.T) {
				t.Parallel()
				suite := suite
				if !slices.Contains(smallMatrix, name+"/"+cipher) {
					testsize.FullOnly(t)
				}
				suite.Histories = testsize.Pick(suite.Histories/4, suite.Histories)
				if kind, needed := servers[name]; needed {
					suite.Settings = served(t, kind)
				}
				suite.Driver = layered{suite.Driver, master}
				suite.Layer, suite.Unlabelled = true, master != nil
				storagetest.Run(t, suite)
			})
		}
	}
}
