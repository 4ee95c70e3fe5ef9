//go:build integration && unix

package commands

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// commandsWithConfig has a use of each command that takes -c. FILES is a folder with inputs, and OUT a new path. The
// commands that change data come last.
var commandsWithConfig = []string{
	"config check", "config show", "config reload", "auth test", "doctor", "declare status", "cluster rescue",
	"plugin list", "plugin status", "plugin explain orders.new", "plugin logs absent", "plugin tap absent",
	"plugin reload absent", "plugin quarantine absent", "plugin deploy pass FILES/pass.js --on publish --subjects none",
	"plugin history pass", "plugin rollback pass", "plugin remove pass",
	"store inspect", "store verify", "store repair", "store backup --out OUT", "store backup --all --out OUT",
	"store export --stream OLD --out OUT", "store export --log OLD --lines", "store declare-lost --channel absent",
	"store put-back --from FILES", "store repair --yes", "store restore --snapshot",
	"store restore --from FILES/one --replace", "store restore --from FILES/all --replace",
	"store import --from FILES/orders.jsonl", "store move --from lite --to other",
	"store migrate --from lite --to default", "store migrate --from default --to other",
}

// filesIn lists everything below a folder.
func filesIn(t *testing.T, dir string) (paths []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		paths = append(paths, path)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return paths[1:]
}

var counts = regexp.MustCompile(`\d+ logs?, \d+ records?|logs: \d+|\d+ messages`)

// oldStream does not match within a server's ID.
var oldStream = regexp.MustCompile(`\bOLD\b`)

func TestCommandsUseTheServersDataOrRefuse(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	const lite = "lite { driver: sqlite, file: lite.db }"
	for stores, block := range map[string]string{
		"implicit store": "",
		"one store":      "storage { " + lite + " }",
		"two stores":     "storage { default: lite, " + lite + ", other { driver: file, dir: other } }",
	} {
		for _, path := range []string{"relative", "absolute"} {
			for _, state := range []string{"running", "stopped"} {
				t.Run(stores+", "+path+" store_dir, "+state, func(t *testing.T) {
					t.Parallel()
					compareFolders(t, block, path == "absolute", state == "running")
				})
			}
		}
	}
}

// compareFolders gives each command to two equal servers: to one in its folder, and to the other from elsewhere.
func compareFolders(t *testing.T, block string, absolute, running bool) {
	prepare := func() (*swap, func(line, dir string) result) {
		storeDir := "state"
		if absolute {
			storeDir = t.TempDir()
		}
		s := &swap{dir: t.TempDir(), t: t}
		s.start(fmt.Sprintf("jetstream { store_dir: %q }\ndeployments {}\n%s", storeDir, block))
		// Without a consumer: its delivery and acknowledgement take one record or two, so the servers could differ.
		s.fill("OLD")
		files := newStorehouse(t)
		files.write(t, "pass.js", "export default function () {}")
		s.store(t, "backup", "--out", files.path("one")).expect(t, succeeds)
		s.store(t, "backup", "--all", "--out", files.path("all")).expect(t, succeeds)
		if !running {
			s.Stop()
		}
		return s, func(line, dir string) result {
			paths := strings.NewReplacer("FILES", files.dir, "OUT", filepath.Join(t.TempDir(), "out"))
			args := append(strings.Fields(line), "-c", s.path("server.conf"))
			for i := range args {
				args[i] = paths.Replace(args[i])
			}
			return command{args: args, dir: dir}.run(t)
		}
	}
	twin, onTwin := prepare()
	s, onServer := prepare()
	for _, line := range commandsWithConfig {
		elsewhere := t.TempDir()
		want, got := onTwin(line, twin.dir), onServer(line, elsewhere)
		if left := filesIn(t, elsewhere); len(left) > 0 {
			t.Errorf("%s has left %s", line, left[0])
		}
		switch {
		case want.code == misused:
			t.Errorf("%s: %s", line, want.stderr)
		case got.code != succeeds && want.code == succeeds:
			got.expect(t, fails, elsewhere)
			onServer(line, s.dir).expect(t, succeeds)
		case got.code != succeeds:
		case want.code != succeeds,
			!running && !slices.Equal(counts.FindAllString(got.stdout, -1), counts.FindAllString(want.stdout, -1)),
			oldStream.MatchString(got.stdout) != oldStream.MatchString(want.stdout):
			t.Errorf("%s from elsewhere: %v\nin the server's folder: %v", line, got, want)
		}
	}
}

func TestCommandsThatNeedDataCreateNone(t *testing.T) {
	t.Parallel()
	for _, config := range []string{plainJetStream, plainJetStream + liteBlock, liteBlock, `jetstream { store_dir: "DIR/x" }`} {
		h := storehouse{t.TempDir()}
		h.write(t, "server.conf", strings.ReplaceAll(config, "DIR", h.dir))
		for _, line := range []string{
			"inspect", "verify", "repair", "backup --out b", "backup --all --out b", "export --log L",
		} {
			words := strings.Fields(line)
			h.store(t, words[0], words[1:]...).expect(t, fails, h.dir)
		}
		h.store(t, "restore", "--snapshot").expect(t, fails, h.dir, "put the snapshot in place first")
		if names := h.entries(t); names != "server.conf" {
			t.Errorf("with %s, the folder has %s", config, names)
		}
	}
}

func TestCommandsDoNotTakeOtherDataOfTheSameRelativePath(t *testing.T) {
	t.Parallel()
	neighbour := newSwap(t, plainJetStream+liteBlock)
	neighbour.create("NEIGHBOUR")
	neighbour.Stop()
	leftover := storehouse{t.TempDir()} // as a backup of release 0.8 has left it
	neighbour.check(os.Mkdir(leftover.path("data"), 0o700))
	for _, name := range []string{"data/trellis.catalogue", "data/trellis.lock", "lite.db"} {
		leftover.write(t, name, "")
	}
	for _, storeDir := range []string{"data", t.TempDir()} {
		s := newSwap(t, fmt.Sprintf("jetstream { store_dir: %q }\n", storeDir)+liteBlock)
		in := func(dir string, args ...string) result {
			return command{args: append(args, "-c", s.path("server.conf")), dir: dir}.run(t)
		}
		for i, dir := range []string{neighbour.dir, leftover.dir} {
			in(dir, "store", "backup", "--out", s.path(fmt.Sprint(i))).expect(t, succeeds, "backed up 3 logs")
		}
		s.Stop()
		for _, dir := range []string{neighbour.dir, leftover.dir} {
			in(dir, "store", "verify").expect(t, fails, dir)
			in(dir, "doctor").expect(t, fails, dir)
			in(dir, "store", "restore", "--replace", "--from", s.path("0")).expect(t, fails, dir)
		}
		in(s.dir, "store", "restore", "--replace", "--from", s.path("0")).expect(t, succeeds, s.path("lite.db"))
	}
}

func TestRestoreCreatesAServerInAnyFolderOnRequest(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream+liteBlock)
	s.store(t, "backup", "--out", "backup").expect(t, succeeds)
	s.Stop()
	args := []string{"store", "restore", "-c", s.path("server.conf"), "--from", s.path("backup")}
	s.dir = t.TempDir()
	command{args: args, dir: s.dir}.run(t).expect(t, fails, "--here")
	command{args: append(args, "--here"), dir: s.dir}.run(t).expect(t, succeeds, s.path("lite.db"))
	s.start(plainJetStream + liteBlock)
	s.expect("OLD")
}

func TestVariablesSelectAmongTheServersOfAFile(t *testing.T) {
	t.Parallel()
	conf := file(t, "shared.conf", fmt.Sprintf(`expand_variables: true
		server_name: "${SITE:-live}"
		jetstream { store_dir: "%s/${SITE:-live}" }
		debug: $SITE_DEBUG
		authorization { token: $SITE_TOKEN }
		deployments {}`, t.TempDir()))
	start := func(env ...string) *server.Server {
		env = append(env, "SITE_TOKEN=t", "SITE_DEBUG=false")
		return server.Start(t, server.Options{Args: []string{"-c", conf}, Env: env})
	}
	with := func(env, line string) result {
		return command{args: append(strings.Fields(line), "-c", conf), env: strings.Fields(env)}.run(t)
	}
	deploy := "plugin deploy pass " + file(t, "pass.js", "export default function () {}") + " --on publish --subjects x"
	live, test := start(), start("SITE=test")
	with("SITE=test", deploy).expect(t, succeeds)
	with("", deploy).expect(t, fails, "2 servers")
	test.Stop()
	for _, env := range []string{"SITE=test", "SITE=test SITE_TOKEN=t SITE_DEBUG=false"} {
		for _, line := range []string{deploy, "config reload", "plugin status", "declare status"} {
			if r := with(env, line); r.code == succeeds {
				t.Errorf("%s %s has reached the other server: %s", env, line, r.stdout)
			}
		}
	}
	with("SITE=test", "config reload").expect(t, fails, "another value of SITE")
	with("SITE=new SITE_TOKEN=t SITE_DEBUG=false", "store inspect").expect(t, fails, "/new")
	for _, env := range []string{"", "SITE=live", "SITE_TOKEN=other", "SITE_DEBUG=true"} {
		if r := with(env, "plugin status").expect(t, succeeds); strings.Contains(r.stdout, "pass") {
			t.Errorf("the live server has the deployment: %s", r.stdout)
		}
	}
	live.Stop()
	start("SITE=test")
	with("", "plugin status").expect(t, succeeds, "pass")
}

func TestRelativeAdminSocketOfAnotherServerIsNotUsed(t *testing.T) {
	t.Parallel()
	const config = plainJetStream + "admin_socket: admin"
	s, neighbour := newSwap(t, config), newSwap(t, config)
	reload := command{args: []string{"config", "reload", "-c", s.path("server.conf")}, dir: neighbour.dir}
	reload.run(t).expect(t, succeeds)
	s.WaitFor("Reloaded server configuration")
	s.Stop()
	reload.run(t).expect(t, fails, "no server")
}

func TestCommandsThatReadCreateNoTables(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	for driver, kind := range map[string]dbserver.Kind{"postgres": dbserver.Postgres, "mysql": dbserver.MariaDB} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			s := newSwap(t, plainJetStream)
			s.Stop()
			s.write(t, "server.conf", fmt.Sprintf("%sstorage { db { driver: %s, dsn: %q } }",
				plainJetStream, driver, testdb.Start(t, kind).DSN))
			s.store(t, "inspect").expect(t, succeeds, "does not exist")
			command{args: []string{"doctor", "-c", "server.conf"}, dir: s.dir}.run(t).expect(t, succeeds)
			s.store(t, "backup", "--all", "--out", "all").expect(t, succeeds, "has not created it")
			s.store(t, "restore", "--from", "all").expect(t, fails, "use --replace")
			s.store(t, "restore", "--from", "server.conf").expect(t, fails, "damaged")
			s.store(t, "backup", "--out", "plain").expect(t, succeeds, "has not created it")
			s.store(t, "backup", "--store", "db", "--out", "one").expect(t, fails, "does not exist")
			s.store(t, "verify").expect(t, fails, "does not exist")
			s.store(t, "migrate", "--from", "default", "--to", "db").expect(t, succeeds)
			s.store(t, "verify").expect(t, succeeds, "3 logs")
		})
	}
}

func TestRestoreCreatesNoSecondStoreForAServerWithoutARecordedFolder(t *testing.T) {
	t.Parallel()
	state, elsewhere := t.TempDir(), storehouse{t.TempDir()}
	config := fmt.Sprintf("jetstream { store_dir: %q }\n", state) + liteBlock
	s := newSwap(t, config)
	s.store(t, "backup", "--out", "one").expect(t, succeeds)
	s.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
	s.Stop()
	s.check(os.Remove(filepath.Join(state, "trellis.workdir")))
	elsewhere.write(t, "server.conf", config)
	elsewhere.store(t, "repair", "--yes").expect(t, fails, "--here")
	for _, name := range []string{"one", "all"} {
		elsewhere.store(t, "restore", "--replace", "--from", s.path(name)).expect(t, fails, elsewhere.path("lite.db"))
		s.store(t, "restore", "--replace", "--from", name).expect(t, succeeds)
	}
	if names := elsewhere.entries(t); names != "server.conf" {
		t.Errorf("the folder has %s", names)
	}
}

func TestEmptyStoreIsBackedUpOnlyIfAServerHasRunInIt(t *testing.T) {
	t.Parallel()
	h := storehouse{t.TempDir()}
	server.Start(t, server.Options{Config: plainJetStream, Dir: h.dir}).Stop()
	h.write(t, "server.conf", plainJetStream)
	h.store(t, "backup", "--out", "a").expect(t, succeeds, "0 logs")
	must(t, os.Remove(h.path("data/trellis.workdir")))
	h.store(t, "backup", "--out", "b").expect(t, fails, h.path("data"))
	h.store(t, "backup", "--all", "--out", "b").expect(t, fails, h.path("data"))
	h.store(t, "backup", "--here", "--out", "b").expect(t, succeeds, "0 logs")
}

func TestRestoreOfAServerCreatesNoStoreThatItWouldNotFind(t *testing.T) {
	t.Parallel()
	for _, flags := range [][]string{nil, {"-sd", "other"}} {
		etc, home := storehouse{t.TempDir()}, storehouse{t.TempDir()}
		if flags != nil {
			home = etc
		}
		etc.write(t, "server.conf", plainJetStream)
		s := server.Start(t, server.Options{Args: append(flags, "-c", etc.path("server.conf")), Dir: home.dir})
		etc.store(t, "backup", "--all", "--out", "all").expect(t, succeeds)
		etc.store(t, "backup", "--out", "one").expect(t, succeeds)
		s.Stop()
		before := etc.entries(t)
		etc.store(t, "restore", "--from", "all").expect(t, fails, home.dir, etc.path("data"), "--here")
		if names := etc.entries(t); names != before {
			t.Errorf("the folder has %s", names)
		}
		etc.store(t, "restore", "--from", "one", "--replace").expect(t, succeeds, etc.path("data")+" is new")
		etc.store(t, "restore", "--from", "all", "--here").expect(t, succeeds)
	}
}

func TestUnchangedCopyOfTheConfigurationWorksInTheServersFolder(t *testing.T) {
	t.Parallel()
	s := newSwap(t, plainJetStream)
	s.Stop()
	text, err := os.ReadFile(s.path("server.conf"))
	s.check(err)
	copied, other := file(t, "copy.conf", string(text)), file(t, "other.conf", plainJetStream+"server_name: other")
	for _, words := range [][]string{{"store", "verify"}, {"doctor"}} {
		command{args: append(words, "-c", copied), dir: s.dir}.run(t).expect(t, succeeds)
		command{args: append(words, "-c", other), dir: s.dir}.run(t).expect(t, fails, "an edited copy")
	}
}

func TestRefusedRestoreOfOneStoreCreatesNothing(t *testing.T) {
	t.Parallel()
	all := backedUpSwap(t).path("all")
	h := storehouse{t.TempDir()}
	h.write(t, "server.conf", plainJetStream)
	h.store(t, "restore", "--from", "server.conf").expect(t, fails, "damaged")
	h.store(t, "restore", "--from", all, "--store", "lite").expect(t, fails, `no store "lite"`)
	h.store(t, "restore", "--from", all, "--store", "default").expect(t, fails, `has no store "default"`)
	if names := h.entries(t); names != "server.conf" {
		t.Errorf("the folder has %s", names)
	}
}

func TestStoppedServerIsFoundFromALaterRelease(t *testing.T) {
	t.Parallel()
	for _, layout := range []struct{ storeDir, file, workdir string }{
		{"../../shared", "server.conf", "RELEASE"},
		{"data", "server.conf", "RELEASE"},
		{"data", "config/server.conf", "RELEASE"},
		{"shared", "RELEASE/server.conf", "."},
	} {
		app := storehouse{t.TempDir()}
		config := fmt.Sprintf("jetstream { store_dir: %q }\n", layout.storeDir)
		must(t, os.Mkdir(app.path("shared"), 0o700))
		for _, release := range []string{"releases/1", "releases/2"} {
			must(t, os.MkdirAll(app.path(release+"/config"), 0o700))
			must(t, os.Symlink("../../shared", app.path(release+"/data")))
			app.write(t, release+"/server.conf", config+"# "+release)
			app.write(t, release+"/config/server.conf", config+"# "+release)
		}
		in := func(release, path string) string { return strings.Replace(path, "RELEASE", release, 1) }
		s := &swap{t: t, Server: server.Start(t, server.Options{
			Dir: app.path(in("releases/1", layout.workdir)), Args: []string{"-c", in("releases/1", layout.file)},
		})}
		s.js = jetStreamOf(t, s.Server)
		s.create("OLD")
		must(t, os.Symlink("releases/2", app.path("current")))
		later := func(args ...string) result {
			args = append(args, "-c", in("current", layout.file))
			dir := app.path(in("current", layout.workdir))
			return command{args: args, dir: dir, env: []string{"PWD=" + dir}}.run(t)
		}
		later("store", "inspect").expect(t, succeeds, "stream $G/OLD")
		s.Stop()
		if layout.workdir == "RELEASE" {
			later("store", "backup", "--all", "--out", "../../up").expect(t, succeeds, "wrote "+app.path("up"))
		}
		later("doctor").expect(t, succeeds)
		later("store", "backup", "--all", "--out", app.path("all")).expect(t, succeeds, "3 logs")
		if layout.workdir == "RELEASE" { // a store that the releases do not share
			app.write(t, "current/"+layout.file, config+liteBlock)
			later("store", "restore", "--from", app.path("all"), "--replace").expect(t, fails, "has last run in")
		}
	}
}

func TestTuningVariablesSelectNoOtherServer(t *testing.T) {
	t.Parallel()
	config := plainJetStream + `server_name: $NAME
		write_deadline: $WD, ping_interval: $PING, ping_max: $PINGS, lame_duck_duration: $DUCK, debug: $SWITCH
		no_sublist_cache: $SWITCH, connect_error_reports: $PINGS, authorization { timeout: $PINGS }
		storage { main { driver: file, dir: main, journal_size: $SIZE } }`
	variables := []string{"NAME=a", "WD=10s", "PING=60s", "PINGS=3", "DUCK=60s", "SWITCH=false", "SIZE=1MB"}
	s := server.Start(t, server.Options{Config: config, Env: variables})
	with := func(variable string, args ...string) result {
		return command{
			args: append(args, "-c", "server.conf"), dir: s.Path(""), env: append(slices.Clone(variables), variable),
		}.run(t)
	}
	for i, variable := range []string{"WD=5s", "WD=7", "PING=9s", "PINGS=4", "DUCK=90s", "SWITCH=true", "SIZE=2MB"} {
		with(variable, "doctor").expect(t, succeeds)
		with(variable, "store", "backup", "--all", "--out", fmt.Sprint(i)).expect(t, succeeds)
	}
	with("NAME=b", "doctor").expect(t, fails, "another value of NAME", "Unset NAME")
	with("NAME=b", "store", "backup", "--out", "b").expect(t, fails, "another value of NAME", "Unset NAME")
}
