//go:build integration

package jscluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// backendSite is a cluster whose logins go to a web service.
type backendSite struct {
	*alertSite
	monitors []string // the address of each server's monitoring port
}

func startBackendSite(t *testing.T, url func(*alertSite) string) *backendSite {
	b := new(backendSite)
	b.alertSite = startAlertSite(t, 3, func(s *alertSite) {
		chain := fmt.Sprintf("auth: [{driver: userpass}, {driver: http, config: {url: %q}}]", url(s))
		for i, server := range s.Servers {
			b.monitors = append(b.monitors, freeport.Addr(t))
			server.Settings.Config += fmt.Sprintf("\nhttp: %q\n%s", b.monitors[i], chain)
		}
	})
	return b
}

func (b *backendSite) logInOn(servers ...int) {
	for _, i := range servers {
		user := nats.UserInfo("ann", "secret")
		nc, err := vnet.Connect(b.Servers[i].URL(), user, b.Servers[i].Dialer(), nats.IgnoreDiscoveredServers())
		if err == nil {
			nc.Close()
		}
	}
}

var backendSeries = regexp.MustCompile(`(?m)^gnatsd_dependency_up\{.*"auth:http".*\} (\d)$`)

func (b *backendSite) page(server int, path string) []byte {
	response, err := vnet.HTTPClient().Get("http://" + b.monitors[server] + path)
	check(b.t, err)
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	check(b.t, err)
	return page
}

func (b *backendSite) stateInMetric(server int) string {
	found := backendSeries.FindSubmatch(b.page(server, "/metrics"))
	if found == nil {
		return "unknown"
	}
	return map[string]string{"0": "down", "1": "up"}[string(found[1])]
}

// expect compares the state on each server with the metric, with doctor, and with the page that the console reads.
func (b *backendSite) expect(states ...string) {
	b.t.Helper()
	r := b.diagnose()
	if r.OK == slices.Contains(states, "down") {
		b.t.Fatalf("want %q, but doctor says %+v", states, r)
	}
	for i, want := range states {
		inDoctor := "up"
		for _, f := range r.Findings {
			if f.Name == "auth:http" && f.Server == b.Servers[i].Name {
				inDoctor = map[bool]string{false: "down", true: "unknown"}[f.Warning]
			}
		}
		var page struct{ Authenticators []monitor.Authenticator }
		check(b.t, json.Unmarshal(b.page(i, "/pluginz"), &page))
		failing := page.Authenticators[1].Failing
		if inMetric := b.stateInMetric(i); inMetric != want || inDoctor != want || failing != (want == "down") {
			b.t.Fatalf("server %d: want %s, but the metric says %s, doctor %s, and failing is %v",
				i, want, inMetric, inDoctor, failing)
		}
	}
}

func TestOutageOfABackendThatAcceptsNoConnectionsIsFollowedWithoutLogins(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		address := freeport.Addr(t)
		b := startBackendSite(t, func(*alertSite) string { return "http://" + address })
		b.logInOn(0, 1)
		b.expect("down", "down", "up")
		time.Sleep(11 * time.Minute)
		b.expect("down", "down", "up")
		for _, server := range b.Servers {
			server.Settings.Config += "\nmax_connections: 1000"
			server.Reload()
		}
		time.Sleep(11 * time.Minute)
		b.expect("down", "down", "up")

		listener, err := vnet.Local().Listen(t.Context(), "tcp", address)
		check(t, err)
		service := &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			t.Errorf("the service has got a request with the method %s", r.Method)
		})}
		go service.Serve(listener)
		defer service.Close()
		time.Sleep(15 * time.Second)
		b.expect("unknown", "unknown", "up") // it may still fail every login
	})
}

func TestOutageThatOnlyALoginShowsBecomesUnknown(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		b := startBackendSite(t, (*alertSite).serveHTTP)
		mend := stopService(b.alertSite)
		b.logInOn(0, 1, 2)
		time.Sleep(150 * time.Second) // the alert fires, although the service accepts connections all the while
		b.expect("down", "down", "down")
		time.Sleep(time.Minute)
		b.expect("unknown", "unknown", "unknown")
		mend()
		b.logInOn(1)
		time.Sleep(time.Second)
		for _, server := range b.Servers {
			server.Settings.Config += "\nmax_connections: 1000"
			server.Reload()
		}
		if r := b.diagnose(); r.count("unknown state") > 0 || b.stateInMetric(1) != "up" {
			t.Errorf("after a login on one server, doctor says %q", r.texts())
		}
		b.logInOn(0, 2)
		stopService(b.alertSite)
		b.logInOn(2)
		b.expect("up", "up", "down")
	})
}
