//go:build integration

package streams

import (
	"bytes"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// holds reports whether some file below a folder contains a text.
func holds(t *testing.T, dir, text string) (found bool) {
	t.Helper()
	check(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		found = found || bytes.Contains(content, []byte(text))
		return err
	}))
	return found
}

func TestSealing(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	dir := t.TempDir()
	// with runs a server that has a key, or none, for what is to be done.
	with := func(t *testing.T, settings string, do func(*client)) {
		t.Helper()
		s := server.Start(t, server.Options{Config: "jetstream { store_dir: data, " + settings + " }", Dir: dir})
		do(connect(t, s, ""))
		s.Stop()
	}
	there := func(c *client) { c.done("STREAM.MSG.GET.HIDDEN", `{"seq":1}`).has("message/subject", "secret.place") }
	gone := func(c *client) { c.refused("STREAM.INFO.HIDDEN", "", 10059, "") }
	t.Run("spec 05 #136 encrypted store is unreadable without its key", func(t *testing.T) {
		with(t, "key: one", func(c *client) {
			c.create("HIDDEN", `"subjects":["secret.place"]`)
			c.stored("secret.place", "treasure", "Where: island")
		})
		for _, text := range []string{"HIDDEN", "secret.place", "treasure", "island"} {
			if holds(t, filepath.Join(dir, "data"), text) {
				t.Errorf("%q can be read in the store", text)
			}
		}
		with(t, "key: other", gone)
		with(t, "strict: true", gone)
		with(t, "key: one", there)
	})
	t.Run("spec 05 #137 key and cipher rotation keep streams readable", func(t *testing.T) {
		with(t, "key: two, prev_key: one, cipher: aes", func(c *client) {
			there(c)
			c.stored("secret.place", "more")
		})
		with(t, "key: two, cipher: aes", there)
		with(t, "key: one", gone)
	})
}

func TestResponsesNameTheKeyAsTheCauseOfAnOfflineStore(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	const cause = `store "default" is offline: its encryption key is missing or wrong`
	const accounts = `
		http: "127.0.0.1:-1", system_account: SYS
		accounts { SYS { users: [{user: s, password: s}] }, A { users: [{user: a, password: a}], jetstream: on } }`
	const other = "\nstorage { default: %s, other { driver: file, dir: other, seal { key: secret } } }"
	const restoreFailed = `restore failed: stream "S": `
	in := func(store string) string { return fmt.Sprintf(`,"metadata":{"trellis.store":%q}`, store) }
	for _, key := range []string{"key: wrong", "strict: true"} {
		for _, defaultStore := range []string{"default", "other"} {
			t.Run(key+", default: "+defaultStore, func(t *testing.T) {
				t.Parallel()
				s := server.Start(t, server.Options{Config: "jetstream { store_dir: data, key: one }" + accounts})
				connect(t, s, "a:a").create("HIDDEN", "")
				s.Stop()
				config := "jetstream { store_dir: data, " + key + " }" + accounts + fmt.Sprintf(other, defaultStore)
				s = server.Start(t, server.Options{Config: config, Dir: s.Path("")})
				s.WaitForAt("WRN", "Logs are offline: the encryption key of their store is missing or wrong")
				c := connect(t, s, "a:a")
				c.done("STREAM.CREATE.M", `{"name":"M","storage":"memory"}`)
				c.done("STREAM.CREATE.OTHER", `{"name":"OTHER"`+in("other")+`}`)
				placements := []string{in("default")}
				if defaultStore == "default" {
					placements = append(placements, in(""))
				}
				for _, placed := range placements {
					c.refused("STREAM.CREATE.S", `{"name":"S"`+placed+`}`, 10049, cause)
					c.refused("STREAM.UPDATE.OTHER", `{"name":"OTHER"`+placed+`}`, 10069, cause)
					request := `{"config":{"name":"S"` + placed + `}}`
					c.restore("S", request, archived(t, storedAgo(0, "S"))).isError(10062, restoreFailed+cause)
				}
				const missing = `there is no store "none"`
				c.refused("STREAM.CREATE.S", `{"name":"S"`+in("none")+`}`, 10049, missing)
				c.refused("STREAM.UPDATE.OTHER", `{"name":"OTHER"`+in("none")+`}`, 10069, missing)
				request := `{"config":{"name":"S"` + in("none") + `}}`
				c.restore("S", request, archived(t, storedAgo(0, "S"))).isError(10062, restoreFailed+missing)

				connect(t, s, "s:s").refused("ACCOUNT.PURGE.A", "", 10194, "stream is offline: "+cause)
				c.done("INFO", "").has("streams", "0")
				if got := web.Of(s, t).Get("/storez").Body; !strings.Contains(got, "key is missing or wrong") {
					t.Errorf("/storez: %s", got)
				}
			})
		}
	}
}

// The server cannot tell whose streams such a store has.
func TestPurgeNamesASealedStoreThatIsNotConfigured(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	const vault = "\nstorage { vault { driver: file, dir: vault, seal { key: secret } } }"
	s := server.Start(t, server.Options{Config: tenants(true) + vault})
	connect(t, s, "a:a").create("S", "")
	s.Stop()
	s = server.Start(t, server.Options{Config: tenants(true), Dir: s.Path("")})
	connect(t, s, "s:s").refused("ACCOUNT.PURGE.A", "", 10194, `stream is offline: store "vault" is not configured`)
}

func TestSyncInterval(t *testing.T) {
	t.Parallel()
	s, c := start(t, "jetstream { store_dir: data, sync_interval: 30s }")
	s.WaitForAt("WRN", "Streams are synced to disk only every 30s")
	c.create("S", "")
	c.stored("S", "x")
}

func TestSyncIntervalIsNotClaimedForAStoreOfTheStorageBlock(t *testing.T) {
	distant.NeedsFiles(t)
	t.Parallel()
	s, _ := start(t, "jetstream { store_dir: data, sync_interval: 30s }\nstorage { main { driver: file, dir: main } }")
	s.WaitForAt("WRN", "jetstream.sync_interval does not apply to the stores of the storage block")
}
