//go:build integration

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

const ownPort = `console { listen: "127.0.0.1:-1" }` + "\n"

// ownURL returns the URL of the console's own port.
func (s *site) ownURL() string {
	_, url, _ := strings.Cut(s.WaitFor("Listening for console logins on ").Text, " on ")
	return url
}

// visitor returns a browser on the console's own port. It logs in, unless user is empty.
func (s *site) visitor(user string) *browser {
	s.t.Helper()
	b := s.browser()
	b.api = s.ownURL() + "/console/api/"
	if user != "" {
		b.logIn(object{"user": user, "password": "pw"}).ok(`"standalone":true`)
	}
	return b
}

func TestOwnPortServesOnlyWhatTheUserMaySee(t *testing.T) {
	t.Parallel()
	s := start(t, ownPort+accounts(`{user: clerk, password: pw, permissions: {publish: "$JS.API.STREAM.INFO.MINE"}}`))
	addStream(t, s.client("app"), "MINE", `"subjects": ["mine"]`)
	addStream(t, s.client("other"), "THEIRS", `"subjects": ["theirs"]`)
	guest, app := s.visitor(""), s.visitor("app")
	clerk, admin := s.visitor("clerk"), s.visitor("admin")

	equal(t, "session", string(guest.get("session").ok().body), `{"login":true,"standalone":true}`+"\n")
	for _, path := range []string{
		"cluster/streams", "cluster/connections", "cluster/servers", "cluster/health",
		"cluster/stream?account=OTHER&stream=THEIRS", "cluster/servers?stores=true",
	} {
		guest.get("%s", path).is(http.StatusUnauthorized)
		app.get("%s", path).is(http.StatusForbidden)
		admin.get("%s", path).ok()
	}
	app.get("streams").ok(`"total":1`, "MINE")
	app.get("stream?stream=THEIRS").is(http.StatusNotFound)
	clerk.get("stream?stream=MINE").ok()
	clerk.get("streams").is(http.StatusForbidden)
	admin.get("cluster/streams").ok("MINE", "THEIRS")
	admin.get("cluster/health").ok(`"status":"healthy"`)

	for _, b := range []*browser{guest, app, admin} {
		b.api = s.ownURL()
		b.get("/").ok("<title>Trellis</title>")
		for _, path := range []string{
			"/varz", "/healthz", "/connz", "/jsz", "/streamz", "/consumerz", "/accountz", "/pluginz", "/metrics",
			"/stacksz", "/debug/vars", "/streaming/channelsz", "/console/../varz", "/console/api/varz",
			"/console/%2e%2e/varz", "/console/api/../../jsz",
		} {
			b.get("%s", path).is(http.StatusNotFound)
		}
	}
	s.browser().logIn(object{"user": "app", "password": "pw"}).is(http.StatusNotFound, "logins are off")
}

func TestOwnPortReloadsItsCertificateButNotItsAddress(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "root")
	first, second := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Localhost())
	secure := func(fields string) string {
		return accounts("") + fmt.Sprintf(`console { listen: "127.0.0.1:-1", tls { %s } }`, fields)
	}
	s := start(t, secure(first.Fields()))
	serial := func() any { return s.visitor("").get("session").ok().TLS.PeerCertificates[0].SerialNumber }
	b := s.visitor("app")
	equal(t, "serial", serial(), first.Certificate.Leaf.SerialNumber)

	s.Reload(secure(second.Fields()))
	equal(t, "serial", serial(), second.Certificate.Leaf.SerialNumber)
	for _, config := range []string{"", loginOn, ownPort, `console { listen: "127.0.0.1:1" }`} {
		if line := s.Reload(accounts("") + config); !strings.Contains(line.Text, "needs a restart") {
			t.Errorf("%q: %s", config, line.Text)
		}
	}
	b.get("streams").ok()
}

func TestHealthIsNotHealthyWhenItIsNotKnown(t *testing.T) {
	t.Parallel()
	s := start(t, ownPort+patient+fmt.Sprintf(`
		cluster { name: C, listen: %q }
		system_account: SYS
		accounts { SYS { users: [
			{user: admin, password: pw}
			{user: limited, password: pw, permissions: {publish: "$SYS.REQ.SERVER.PING"}}
		] } }`, freeport.Addr(t)))
	s.visitor("admin").get("cluster/health").ok(`"status":"responding"`) // nothing records the other members
	s.visitor("limited").get("cluster/health").ok(`"status":"unknown"`, "Permissions Violation")
}

func TestOwnPortRefusesOptionsThatCannotWork(t *testing.T) {
	t.Parallel()
	pair := certstest.NewAuthority(t, "root").Issue(t, certstest.Localhost()).Fields()
	s := siteOf(t, server.Start(t, server.Options{Config: fmt.Sprintf(`
		http: "127.0.0.1:-1"
		console { listen: "127.0.0.1:-1", tls { %s } }`, pair)}))
	for block, want := range map[string]string{
		"timeout: 2": "needs cert_file", pair + ", verify_and_map: true": "cannot have verify_and_map",
	} {
		line := s.Reload(fmt.Sprintf(`console { listen: "127.0.0.1:-1", tls { %s } }`, block))
		equal(t, line.Text, strings.Contains(line.Text, want), true)
	}
}
