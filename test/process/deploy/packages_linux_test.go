//go:build integration

package deploy

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// bootWithRelease starts a machine that has neither Trellis nor its checkout, and on which packages can be installed.
// Commands run in a home folder that holds the files of the release.
func bootWithRelease(t *testing.T) *machine {
	t.Helper()
	need(t, "useradd", "runuser", "dpkg")
	files := releaseFolder(t)
	m := boot(t, func(m *machine) {
		execute(t, m.folder, "sh", "-c", `rm usr/local/bin/trellis && mkdir -p overlay tmp var/lib/dpkg/updates &&
			cp -R "$0" tmp/home && cp -R /etc/alternatives etc/`, files)
		// dpkg's database lists only what the package depends on.
		m.write("/var/lib/dpkg/status", "Package: passwd\nStatus: install ok installed\nVersion: 1\nArchitecture: all\n"+
			"Maintainer: test\nDescription: useradd of the host\n\n")
		m.write("/var/lib/dpkg/info/passwd.list", strings.ReplaceAll(systemFolders, " ", "\n")+"\n")
		m.write("/etc/pam.d/runuser", "auth sufficient pam_rootok.so\nsession required pam_permit.so\n")
		m.write("/etc/rpm/macros", "%_dbpath /var/lib/rpm\n%_tmppath /tmp\n")
	})
	goCache := strings.TrimSpace(execute(t, top, "go", "env", "GOCACHE"))
	m.prelude = "export HOME=/tmp/home GOCACHE=" + quote(goCache) + "; cd"
	m.run("umount /run/repository && if [ -d " + quote(top) + " ]; then mount -t tmpfs hidden " + quote(top) + "; fi")
	return m
}

// systemFolders belong to other packages on a real system, so dpkg does not try to remove them.
const systemFolders = "/. /etc /usr /usr/bin /usr/lib /usr/lib/systemd /usr/lib/systemd/system /usr/share"

// quote makes text one word of a shell.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

// expect runs a command, which must succeed and print the text, where "..." stands for anything.
func (m *machine) expect(script, want string) {
	m.t.Helper()
	if got := m.run(script); !matches(want+"\n", got) {
		m.t.Errorf("%s printed:\n%s\nwant:\n%s", script, got, want)
	}
}

func (m *machine) expectAbsent(paths ...string) {
	m.t.Helper()
	for _, path := range paths {
		if _, err := os.Lstat(m.at(path)); !errors.Is(err, fs.ErrNotExist) {
			m.t.Errorf("%s still exists (error %v)", path, err)
		}
	}
}

const (
	createOrders = `trellis request -raw '$JS.API.STREAM.CREATE.ORDERS' '{"name": "ORDERS", "subjects": ["orders.>"]}'`
	firstOrder   = `trellis request -raw '$JS.API.STREAM.MSG.GET.ORDERS' '{"seq": 1}'`
	storedTea    = `..."data":"eyJpdGVtIjogInRlYSJ9"...` // {"item": "tea"}
	newerVersion = "1.10.0-rc.1"                         // as text, it sorts before releaseVersion
)

// newerRelease returns the folder with the packages of newerVersion.
var newerRelease = sync.OnceValues(func() (string, error) {
	folder := released.folder + "-newer"
	return folder, runRelease(top, "022", folder, "-version", newerVersion, "-platforms", "host", "-formats", "deb,rpm")
})

func TestDebServesAStreamAndKeepsItThroughUpgradeAndRemoval(t *testing.T) {
	long(t)
	need(t, "logrotate")
	t.Parallel()
	m := bootWithRelease(t)
	m.follow(t, installPage, "Deb package")
	m.expect("stat -c '%U:%G %a' /etc/trellis/trellis.conf /var/lib/trellis", "root:trellis 640\ntrellis:trellis 750")
	m.expect("ps -o user=,args= -p $(cat /run/trellis/trellis.pid)", "trellis ... /usr/bin/trellis -c ...")
	m.run("logrotate --force --state /tmp/logrotate.state /etc/logrotate.d/trellis")
	m.logs("/var/log/trellis/trellis.log", "File log re-opened")
	m.expect("source /usr/share/bash-completion/completions/trellis && complete -p trellis", "complete ... trellis")

	// Root's files in the data folder would keep the server from starting.
	const config = " -c /etc/trellis/trellis.conf"
	m.run("trellis store backup -out online.backup" + config + " && test -s online.backup && systemctl stop trellis")
	m.run("trellis store inspect" + config)
	m.expect("find /var/lib/trellis ! -user trellis | wc -l", "0")
	m.run("runuser -u trellis -- trellis store verify" + config + " && systemctl start trellis")
	m.run(": >/var/log/trellis/trellis.log")

	m.upgradesAndRemoves(t, "deb", "dpkg --install", "dpkg --remove trellis")
	m.expect("grep max_payload /etc/trellis/trellis.conf", "max_payload: 2000")
	m.run("dpkg --purge trellis")
	m.expectAbsent("/etc/trellis", "/etc/logrotate.d/trellis")
	m.run("dpkg --install newer.deb")
	m.expect("systemctl is-active trellis || true", "inactive")
	m.expect("systemctl start trellis && "+firstOrder, storedTea)
}

func TestDebTakesOverFromThePackageOfNATSServer(t *testing.T) {
	long(t)
	t.Parallel()
	m := bootWithRelease(t)
	m.withPredecessor(t)
	m.write("/etc/nats-server.conf", "listen: 127.0.0.1:4222\njetstream { store_dir: /var/lib/nats }\n")
	m.write("/usr/lib/systemd/system/nats-server.service", `[Service]
		PrivateTmp=true
		ExecStart=/usr/local/bin/nats-server -c /etc/nats-server.conf
		ExecStop=/bin/kill -s SIGINT $MAINPID
		User=nats
		Group=nats
		[Install]
		WantedBy=multi-user.target`)
	m.run("useradd --system --user-group nats && install -d -o nats -g nats -m 750 /var/lib/nats")
	m.run("systemctl daemon-reload && systemctl enable --now nats-server")
	m.expect("dpkg --install trellis_*.deb", "...\n"+`To replace nats-server, see "Taking over from nats-server" in ...`)
	m.eventually("nats-server creates a stream", func() error { return m.command(t.Context(), createOrders).Run() })
	m.run(`trellis request orders.new '{"item": "tea"}'`)

	m.follow(t, installPage, "Taking over from nats-server")
	m.expect("ps -o user=,args= -C trellis,nats-server", "nats ... /usr/bin/trellis -c /etc/nats-server.conf")
	m.expect(firstOrder, storedTea)
	for _, file := range []string{"prometheus/alerts.yml", "grafana/trellis.json"} {
		if m.read("/usr/share/trellis/"+file) != readFile(t, "deploy/"+file) {
			t.Errorf("the package has another version of %s", file)
		}
	}
	m.run("test -s /usr/share/doc/trellis/storage-drivers/file/README.md")

	m.run("systemctl disable --now trellis && systemctl enable --now nats-server")
	m.eventually("nats-server has its stream", func() error { return m.command(t.Context(), firstOrder).Run() })
}

func TestRPMServesAStreamAndKeepsItThroughUpgradeAndRemoval(t *testing.T) {
	long(t)
	need(t, "rpm")
	t.Parallel()
	m := bootWithRelease(t)
	m.prelude += `; rpm() { command rpm --nodeps "$@"; }` // on Debian, rpm's database does not list useradd
	m.follow(t, installPage, "RPM package")
	m.expect("stat -c '%U:%G %a' /etc/trellis/trellis.conf", "root:trellis 640")
	m.run(createOrders + ` && trellis request orders.new '{"item": "tea"}'`)

	m.upgradesAndRemoves(t, "rpm", "rpm --upgrade", "rpm --erase trellis")
	m.expect("grep max_payload /etc/trellis/trellis.conf.rpmsave", "max_payload: 2000")
	m.run("rpm --upgrade newer.rpm")
	m.expect("systemctl start trellis && "+firstOrder, storedTea)
}

// upgradesAndRemoves changes the configuration of a running server that holds an order, installs a newer package and
// removes it.
func (m *machine) upgradesAndRemoves(t *testing.T, format, install, remove string) {
	t.Helper()
	folder, err := newerRelease()
	if err != nil {
		t.Fatal(err)
	}
	name := "trellis_" + newerVersion + "_linux_" + runtime.GOARCH + "." + format
	execute(t, folder, "cp", name, m.at("/tmp/home/newer."+format))
	m.run("echo 'max_payload: 2000' >>/etc/trellis/trellis.conf && " + install + " newer." + format)
	m.logs("/var/log/trellis/trellis.log", "Entering lame duck mode")
	m.logs("/var/log/trellis/trellis.log", newerVersion)
	m.expect("systemctl is-enabled trellis", "enabled")
	m.expect("trellis health http://127.0.0.1:8222/varz | grep max_payload", `..."max_payload": 2000,`)
	m.expect(firstOrder, storedTea)

	m.run(remove)
	m.expect("pgrep -c -u trellis || true", "0")
	m.expectAbsent("/usr/bin/trellis", "/usr/lib/systemd/system/trellis.service", "/usr/share/doc/trellis",
		"/usr/share/trellis", "/etc/systemd/system/multi-user.target.wants/trellis.service")
}

func TestArchiveInstallsAsAService(t *testing.T) {
	long(t)
	need(t, "systemd-sysusers")
	t.Parallel()
	m := bootWithRelease(t)
	m.follow(t, installPage, "Archives")
	m.prelude += "; cd trellis" + hostSuffix
	_, service, _ := strings.Cut(section(t, installPage, "From source"), "### A service without a package")
	for _, c := range steps(strings.ReplaceAll(service, "deploy/", ""))[0].commands {
		m.carryOut(t, installPage, c)
	}
	m.run("install -D -m 644 trellis.conf /etc/trellis/trellis.conf && systemctl start trellis")
	m.expect(createOrders, `..."did_create":true...`)
}

// Go compiles Trellis anew for every module version, which takes a minute. The default size therefore stops before the
// compiler: it fetches the module from git and resolves all packages and embedded files.
func TestGoInstallFromAGitURL(t *testing.T) {
	long(t)
	need(t, "git")
	t.Parallel()
	m := boot(t, func(m *machine) {
		repository := filepath.Join(m.folder, "tmp", "git", "trellis")
		copyCheckout(t, repository)
		execute(t, repository, "sh", "-c", `rm -rf .git && git init -q && git add -A &&
			git -c user.name=test -c user.email=test@example.com commit -qm snapshot && git tag v`+releaseVersion)
	})
	settings := strings.Fields(execute(t, top, "go", "env", "GOCACHE", "GOMODCACHE"))
	// The dependencies come from the host's module cache, under a layer that takes the writes.
	m.run("mount --bind /tmp /srv && mkdir /tmp/{home,modules,upper,work} && rm /usr/local/bin/trellis && " +
		"mount -t overlay -o lowerdir=" + quote(settings[1]) + ",upperdir=/tmp/upper,workdir=/tmp/work overlay /tmp/modules")
	// The build cache's module index would remember another run's files for this version, so it is off.
	m.prelude = "export HOME=/tmp/home GOBIN=/usr/local/bin GOMODCACHE=/tmp/modules GOPROXY=off GOSUMDB=off " +
		"GODEBUG=goindex=0 GOFLAGS=-trimpath CGO_ENABLED=0 GOCACHE=" + quote(settings[0]) + "; cd"
	if !testsize.Full() {
		m.prelude += `; go() { command go install -n "$2" 2>/tmp/plan || { tail /tmp/plan; false; }; }`
		m.follow(t, installPage, "With go install")
		m.run("grep -q 'trellis@v" + releaseVersion + "/cmd/trellis' /tmp/plan")
		return
	}
	m.follow(t, installPage, "With go install")
	m.expect("trellis --version", "trellis: v"+releaseVersion+", ...")
	m.run("setsid -f trellis -js -sd /tmp/data >/tmp/server.log 2>&1")
	m.logs("/tmp/server.log", "Server is ready")
	m.run(createOrders + ` && trellis request orders.new '{"item": "tea"}'`)
	m.expect(firstOrder, storedTea)
}
