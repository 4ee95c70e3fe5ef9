//go:build unix

package dependencies

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == pluginArgument {
		servePlugin(os.Args[2], os.Args[3], os.Args[4:])
	}
	os.Exit(server.MainOfShortRuns(m))
}

// kind is a row of the matrix.
type kind struct {
	name string
	// folders hold the code that it tests.
	folders []string
	start   func(*testing.T) *dependency
	// quick are the events that "go test ./..." runs, on one server.
	quick []string
	// never has the events that make no sense for it, with the reasons.
	never map[string]string
}

func (k kind) isExempt(event string) bool {
	return k.never[event] != "" || event == "frozen twin" && k.never["doubled"] != ""
}

var events = map[string]func(*testing.T, *dependency, int){
	"late":            isLate,
	"silent at start": isSilentAtStart,
	"restarts":        restarts,
	"silent":          fallsSilent,
	"forgotten":       isForgotten,
	"second address":  movesToSecondAddress,
	"renewed":         isRenewed,
	"upgraded":        isUpgraded,
	"doubled":         isDoubled,
	"frozen twin":     hasFrozenTwin,
	"down at stop":    isDownAtStop,
}

const (
	oneAddress = "it is configured with one address"
	noManifest = "it has no manifest, so an upgrade is a restart"
	stateless  = "each request stands alone, so any instance can answer it"
	twoWriters = "the tests of the SQL stores cover two databases that both take writes"
)

var (
	neverForProcess = map[string]string{
		"forgotten": "no network is in between", "second address": "it has no address",
		"renewed": "the server makes its certificates", "doubled": "the server starts it",
	}
	neverForRemote  = map[string]string{"second address": oneAddress}
	neverForService = map[string]string{"second address": oneAddress, "upgraded": noManifest, "doubled": stateless}
)

var kinds = []kind{
	{
		name: "process authenticator", folders: []string{"plugins/process"}, start: authPlugin.asProcess,
		quick: []string{"late"}, never: neverForProcess,
	},
	{name: "process transform", start: transformPlugin.asProcess, quick: []string{"upgraded"}, never: neverForProcess},
	{name: "process store", start: storePlugin.asProcess, never: neverForProcess},
	{
		name: "remote authenticator", start: authPlugin.asRemote,
		quick: []string{"late", "silent at start", "renewed", "doubled"}, never: neverForRemote,
	},
	{
		name: "remote transform", start: transformPlugin.asRemote,
		quick: []string{"restarts", "upgraded"}, never: neverForRemote,
	},
	{
		name: "remote store", start: storePlugin.asRemote, quick: []string{"doubled"},
		never: map[string]string{"second address": oneAddress, "frozen twin": "a frozen one keeps the files locked"},
	},
	{
		name: "postgres store", folders: []string{"storage-drivers/sql/postgres"}, start: postgresStore,
		never: map[string]string{"upgraded": noManifest, "doubled": twoWriters},
	},
	{
		name: "mysql store", folders: []string{"storage-drivers/sql/mysql"}, start: mysqlStore,
		never: map[string]string{"second address": oneAddress, "upgraded": noManifest, "doubled": twoWriters},
	},
	{
		name: "postgres logins", folders: []string{"auth-drivers/sql"}, start: postgresLogins,
		never: map[string]string{"upgraded": noManifest, "doubled": stateless},
	},
	{
		name: "mysql logins", start: mysqlLogins,
		never: map[string]string{
			"second address": oneAddress, "upgraded": noManifest, "doubled": stateless,
			"renewed": "its connection string names no file",
		},
	},
	{
		name: "http", folders: []string{"auth-drivers/http"}, start: webLogins,
		quick: []string{"renewed"}, never: neverForService,
	},
	{name: "http decisions", start: webDecisions, never: neverForService},
	{
		name: "postgres decisions", start: postgresDecisions,
		never: map[string]string{"upgraded": noManifest, "doubled": stateless},
	},
	{
		name: "mysql decisions", start: mysqlDecisions,
		never: map[string]string{
			"second address": oneAddress, "upgraded": noManifest, "doubled": stateless,
			"renewed": "its connection string names no file",
		},
	},
	{
		name: "ldap", folders: []string{"auth-drivers/ldap"}, start: directoryLogins,
		never: map[string]string{"upgraded": noManifest, "doubled": stateless},
	},
	{name: "oidc", folders: []string{"auth-drivers/oidc"}, start: tokenLogins, never: neverForService},
	{
		name: "URL resolver", folders: []string{"auth-drivers/jwt"}, start: accountResolver,
		quick: []string{"restarts"}, never: neverForService,
	},
	{name: "s3", folders: []string{"storage-drivers/objects/s3"}, start: objectStore, never: neverForService},
	{name: "webhook", folders: []string{"plugins/webhooks"}, start: webhookReceiver, never: neverForService},
}

func TestMatrixOnOneServer(t *testing.T) { runMatrix(t, 1) }

func TestMatrixOnThreeServers(t *testing.T) {
	testsize.ExtendedOnly(t)
	runMatrix(t, 3)
}

func runMatrix(t *testing.T, servers int) {
	t.Parallel()
	for _, k := range kinds {
		for event, happen := range events {
			isWanted := testsize.Extended() || slices.Contains(k.quick, event)
			if k.isExempt(event) || !isWanted {
				continue
			}
			t.Run(k.name+"/"+event, func(t *testing.T) {
				t.Parallel()
				happen(t, k.start(t), servers)
			})
		}
	}
}

// selfContained are the drivers that connect to nothing.
var selfContained = []string{
	"auth-drivers/callout", // its service is a client, which connects to the server
	"auth-drivers/nkey", "auth-drivers/tlsmap", "auth-drivers/token", "auth-drivers/userpass",
	"plugins/transforms/identity", "plugins/transforms/ratelimit", "plugins/transforms/rule",
	"plugins/transforms/schema",
	"storage-drivers/file", "storage-drivers/memory", "storage-drivers/objects/dir", "storage-drivers/sql/sqlite",
	"storage-drivers/tiered", // its object driver connects
}

func TestEveryDriverIsInTheMatrix(t *testing.T) {
	t.Parallel()
	repository := os.DirFS("../../..")
	listed := slices.Clone(selfContained)
	for _, k := range kinds {
		listed = append(listed, k.folders...)
	}
	for _, folder := range listed {
		if _, err := fs.Stat(repository, folder); err != nil {
			t.Error(err)
		}
	}
	for _, top := range []string{"auth-drivers", "storage-drivers", "plugins"} {
		must(t, fs.WalkDir(repository, top, func(file string, _ fs.DirEntry, err error) error {
			if path.Base(file) == "driver.go" && !slices.Contains(listed, path.Dir(file)) {
				t.Errorf("add %s to kinds, or to selfContained if it connects to nothing", path.Dir(file))
			}
			return err
		}))
	}
}

func TestWrongFileExitsWith78AlsoWhileAPluginIsLate(t *testing.T) {
	testsize.ExtendedOnly(t) // the server waits five seconds for a correction
	t.Parallel()
	s := server.Launch(t, server.Options{
		Config: `auth: [{ address: "unix:absent" }, { driver: token, config { tokn: a } }]`,
		Env:    []string{"TRELLIS_INVALID_CONFIG_EXIT=78"},
	})
	if code := s.Wait(); code != 78 {
		t.Errorf("exit code %d:\n%s", code, s.Stderr())
	}
}

func TestLatePluginsOfOneNameAreNoWrongFile(t *testing.T) {
	t.Parallel()
	s := server.Launch(t, server.Options{
		Config: `auth: [{ address: "unix:a/s" }, { address: "unix:b/s" }]`,
		Env:    []string{"TRELLIS_INVALID_CONFIG_EXIT=78"},
	})
	if code := s.Wait(); code != 1 {
		t.Errorf("exit code %d:\n%s", code, s.Stderr())
	}
}

func TestUpgradeThatRefusesItsSettingsHoldsUpNoReload(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *dependency{
		"process": transformPlugin.asProcess, "remote": transformPlugin.asRemote,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := start(t)
			c := startCluster(t, d, 1)
			d.upgrade(stricter)
			c.eventually(func() error { return c.brokers[0].doctorNames(`"mode"`) })
			c.reloads()

			before := d.config
			d.config = func(b *broker) string { return strings.Replace(before(b), "config {", "config { mode: a,", 1) }
			c.reloads()
			c.recovers()
		})
	}
}

func TestBackendThatIsSilentFromTheStartIsReportedForASingleUser(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for name, start := range map[string]func(*testing.T) *dependency{
		"http": webLogins, "ldap": directoryLogins, "postgres": postgresLogins,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := start(t)
			d.Drop()
			c := newCluster(t, d, 1)
			c.brokers[0].start()
			c.reportsOutage()
		})
	}
}

func TestUpgradeIsLoadedWhileAnotherPluginRefusesItsSettings(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	logins, refusing := authPlugin.asRemote(t), transformPlugin.asRemote(t)
	own := logins.config
	logins.config = func(b *broker) string { return own(b) + "\n" + refusing.config(b) }
	c := startCluster(t, logins, 1)
	refusing.upgrade(stricter)
	c.brokers[0].WaitFor("Failed to reload plugin")
	logins.upgrade()
	c.eventually(func() error { return logins.verifyUpgraded(c.brokers[0]) })
}
