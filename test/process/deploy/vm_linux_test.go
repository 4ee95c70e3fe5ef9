//go:build integration

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

const (
	serviceFile = "/etc/trellis/trellis.conf"
	serviceLog  = "/var/log/trellis/trellis.log"
	dropIns     = "/etc/systemd/system/trellis.service.d"
	mainPID     = "systemctl show -P MainPID trellis"
)

func TestLintianFindsNoUnexplainedError(t *testing.T) {
	long(t)
	need(t, "lintian")
	t.Parallel()
	execute(t, releaseFolder(t), "lintian", "--allow-root", "--fail-on", "error", "trellis"+hostSuffix+".deb")
}

// The cases share one guest, since a boot takes minutes. Each starts without data, and with the package's files.
func TestServiceInAVirtualMachine(t *testing.T) {
	image := os.Getenv("TRELLIS_TEST_VM")
	if image == "" {
		t.Skip("runs in the unit vm")
	}
	t.Parallel()
	g := newGuest(t, image, guestFiles(t))
	// An emulated start is too slow to reach the default limit of five in ten seconds.
	g.write(t, "/etc/systemd/system.conf.d/slow.conf", "[Manager]\nDefaultStartLimitIntervalSec=1h\n")
	g.run(t, "cp -rs /mnt/files/* .")
	g.follow(t, installPage, "Deb package")
	g.run(t, "cp -p "+serviceFile+" packaged.conf")
	for _, c := range []struct {
		name string
		test func(*testing.T, *guest)
	}{
		{"a bare doctor prints the command that works", bareDoctor},
		{"an invalid configuration fails the unit", invalidConfiguration},
		{"the guide works, and a key may become readable late", guideAndLateKey},
		{"every runtime works in the sandbox, and a leak stops only its plugin", runtimesAndLeak},
		{"the timer's backup can be restored", backupTimer},
		{"a reboot may bring the database late", lateDatabase},
		{"a power cut loses no acknowledged message", powerCut},
		{"logs rotate after a takeover", takeover},
		{"an upgrade keeps the data", upgradeOfTheLastRelease},
	} {
		t.Run(c.name, func(t *testing.T) {
			g.run(t, `systemctl stop trellis; rm -rf /var/{lib,log}/trellis/* `+dropIns+`
				cp -p packaged.conf `+serviceFile+`; systemctl daemon-reload; systemctl reset-failed`)
			c.test(t, g)
		})
	}
}

// guestFiles returns a folder with the packages, the plugins of the guides, and a client.
func guestFiles(t *testing.T) string {
	t.Helper()
	folder := t.TempDir()
	execute(t, folder, "sh", "-ec", `cp "$1"/*.deb "$1/SHA256SUMS" "$3/orders.py" .
		cp "$2"/*.deb released.deb
		"$0" plugin new transform --lang c tenant
		"$0" plugin new auth --lang go door
		cp "$3/leak.go" door
		(cd tenant && "$0" plugin build)
		(cd door && "$0" plugin build)
		rm -rf door/*/`,
		server.Binary(t), releaseFolder(t), os.Getenv("TRELLIS_TEST_RELEASED_PACKAGE"),
		filepath.Join(top, "test/process/deploy/testdata"))
	return folder
}

func (g *guest) configure(t *testing.T, settings string) {
	t.Helper()
	g.run(t, "echo "+quote(settings)+" >>"+serviceFile)
}

func (g *guest) startWithOrder(t *testing.T) {
	t.Helper()
	g.run(t, "systemctl start trellis\n"+createOrders+"\n"+`trellis request orders.new '{"item": "tea"}'`)
}

func bareDoctor(t *testing.T, g *guest) {
	const working = "trellis doctor -c " + serviceFile
	g.run(t, "systemctl start trellis")
	g.expect(t, "! trellis doctor", "...\n  "+working)
	g.expect(t, "! runuser -u daemon -- trellis doctor", "...\n... as root:\n  "+working)
	g.expect(t, working, "...\n...All is well...\n...")
}

func invalidConfiguration(t *testing.T, g *guest) {
	g.configure(t, "max_payload: none")
	g.run(t, "! systemctl start trellis")
	g.expect(t, "systemctl is-failed trellis", "failed")
	g.await(t, `journalctl -u trellis | grep 'wrong type for "max_payload"'`)
}

func guideAndLateKey(t *testing.T, g *guest) {
	for _, heading := range []string{"Add a user", "Start", "Reload", "TLS", "Logs", "Stop"} {
		g.follow(t, handbook, heading)
	}
	g.configure(t, `reload_on_change: ["/etc/trellis"]`)
	g.run(t, `systemctl start trellis
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
			-addext subjectAltName=DNS:localhost -keyout server.key -out server.pem
		chmod 640 server.key
		mv server.key server.pem /etc/trellis`)
	g.await(t, "grep 'Failed to reload.*permission denied' "+serviceLog)
	g.run(t, "chgrp trellis /etc/trellis/server.key")
	g.await(t, "trellis pub -s tls://localhost -tlsca /etc/trellis/server.pem -user bob "+
		"-pass 'correct horse battery' renewed yes")
}

func runtimesAndLeak(t *testing.T, g *guest) {
	const asAnn = "export NATS_URL='nats://ann:open%20sesame@127.0.0.1'; "
	g.write(t, dropIns+"/memory.conf", "[Service]\nMemoryMax=800M\n")
	g.run(t, "systemctl daemon-reload")
	g.startWithOrder(t)
	g.follow(t, installPage, "Stores and plugins of a service")
	g.expect(t, asAnn+firstOrder, storedTea)

	g.write(t, "/etc/trellis/mask.ts", codeBlock(t, readme, "Transform messages in TypeScript", "export default"))
	const mask = `{ name: mask, script: "/etc/trellis/mask.ts", on: publish, subjects: "orders.>", timeout: "10s" }`
	g.run(t, `sed -i 's|^transforms: \[|&`+mask+`, |' /etc/trellis/plugins.conf; systemctl restart trellis`)
	g.run(t, asAnn+`trellis request '$JS.API.STREAM.CREATE.ACME' '{"name": "ACME", "subjects": ["ACME.>"]}'`)
	g.expect(t, asAnn+`trellis request -timeout 30s -raw orders.new '{"card":"4111"}'`, `{"stream":"ACME","seq":1}`)
	g.expect(t, asAnn+`trellis request -raw '$JS.API.STREAM.MSG.GET.ACME' '{"seq": 1}'`,
		`..."data":"eyJjYXJkIjoiKioqIn0="...`) // {"card":"***"}
	g.run(t, "! grep -iE 'WRN.*(interpreter|cache)' "+serviceLog)

	broker := strings.TrimSpace(g.run(t, mainPID))
	g.run(t, "pkill -USR1 -x door")
	g.await(t, "dmesg | grep 'out of memory: Killed process .*(door)'")
	g.await(t, asAnn+firstOrder)
	g.expect(t, mainPID+"; systemctl is-active trellis", broker+"\nactive")
}

func backupTimer(t *testing.T, g *guest) {
	unitFile := regexp.MustCompile("(?s)```ini\n# (/etc/[^;\n]+)[^\n]*\n(.*?)```")
	for _, match := range unitFile.FindAllStringSubmatch(readFile(t, "docs/guides/storage/backup.md"), -1) {
		g.write(t, match[1], match[2])
	}
	g.startWithOrder(t)
	// The timer finds that it has missed a night.
	g.run(t, `mkdir -p /var/lib/systemd/timers
		touch -d '2 days ago' /var/lib/systemd/timers/stamp-trellis-backup.timer
		systemctl enable --now trellis-backup.timer`)
	g.await(t, "journalctl -u trellis-backup | grep -E 'Finished|Failed'")
	g.expect(t, "systemctl show -P Result trellis-backup", "success")
	g.run(t, `systemctl disable --now trellis-backup.timer; systemctl stop trellis; rm -r /var/lib/trellis/*
		trellis store restore -c `+serviceFile+` --from /var/lib/trellis-backup/*.backup
		systemctl start trellis`)
	g.expect(t, firstOrder, storedTea)
}

// PostgreSQL is not enabled, so after the reboot it is as late as the test wants.
func lateDatabase(t *testing.T, g *guest) {
	g.run(t, `systemctl start postgresql; cd /
		runuser -u postgres -- psql -c 'CREATE USER trellis' -c 'CREATE DATABASE trellis OWNER trellis'`)
	g.configure(t, `storage { sql { driver: postgres, dsn: "host=/run/postgresql user=trellis dbname=trellis" } }`)
	g.startWithOrder(t)
	g.reboot(t)
	g.await(t, "[ $(systemctl show -P NRestarts trellis) -gt 6 ]")
	g.run(t, "systemctl start postgresql")
	g.await(t, "systemctl is-active trellis")
	g.expect(t, firstOrder, storedTea)
	g.run(t, "systemctl stop trellis; systemctl stop postgresql")
}

func powerCut(t *testing.T, g *guest) {
	g.run(t, "sync; systemctl start trellis\n"+createOrders+`
		systemctl stop serial-getty@ttyS0
		systemd-run sh -c 'python3 /root/orders.py write | tee /run/acknowledged >/dev/ttyS0'`)
	g.await(t, "grep 'acknowledged 300;' /run/acknowledged")
	g.cutPower()
	acknowledged := regexp.MustCompile(`acknowledged (\d+);`).FindAllStringSubmatch(g.console(), -1)
	g.boot(t)
	if len(acknowledged) == 0 {
		t.Fatal("the console showed no acknowledgement")
	}
	last := acknowledged[len(acknowledged)-1][1]
	g.await(t, "systemctl is-active trellis")
	g.expect(t, "python3 orders.py read "+last, "found "+last)
	g.run(t, "trellis doctor -c "+serviceFile)
}

func takeover(t *testing.T, g *guest) {
	const rotate = "logrotate --force /etc/logrotate.d/trellis"
	g.run(t, "systemctl start trellis; systemctl disable --now trellis; systemctl enable --now nats-server")
	g.follow(t, installPage, "Taking over from nats-server")
	g.expect(t, "ps -o user= -C trellis,nats-server", "nats")
	g.run(t, rotate)
	g.expect(t, "! trellis doctor", "...\n  trellis doctor -c /etc/nats-server.conf")

	// That configuration has no pid file.
	g.run(t, `echo 'log_file: "`+serviceLog+`"' >>/etc/nats-server.conf; systemctl restart trellis; `+rotate)
	g.await(t, "grep 'File log re-opened' "+serviceLog)
}

func upgradeOfTheLastRelease(t *testing.T, g *guest) {
	g.run(t, "dpkg --purge trellis; dpkg --install released.deb; systemctl enable trellis")
	g.configure(t, "max_payload: 2000")
	g.startWithOrder(t)
	g.run(t, "dpkg --install trellis_*.deb")
	g.run(t, "grep -F "+releaseVersion+" "+serviceLog)
	g.expect(t, "curl -sS http://127.0.0.1:8222/varz | grep max_payload", `..."max_payload": 2000,`)
	g.expect(t, "systemctl is-enabled trellis; systemctl show -P OOMPolicy trellis", "enabled\ncontinue")
	g.expect(t, firstOrder, storedTea)
	g.run(t, "trellis doctor -c "+serviceFile)
}
