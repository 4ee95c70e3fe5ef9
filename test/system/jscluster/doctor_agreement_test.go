//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func (r printedResult) texts() (all []string) {
	for _, f := range r.Findings {
		all = append(all, f.Name+" "+f.Summary)
	}
	return all
}

func (r printedResult) count(text string) int {
	return len(slices.DeleteFunc(r.texts(), func(line string) bool { return !strings.Contains(line, text) }))
}

func TestDoctorNamesTheSectionsInWhichServersDiffer(t *testing.T) {
	const (
		mask = `transforms: [{name: m, driver: rule, on: publish, subjects: %s
			config {rules: [{payload: '"*"'}]}}]`
		stores   = "storage { default: main, main { driver: file, dir: %q } %s }"
		accounts = "mappings { from: %s }"
	)
	for section, c := range map[string]struct{ common, same, other string }{
		"transforms": {fmt.Sprintf(mask, "a"), fmt.Sprintf(mask, "[a], order: 0"), ""},
		"authentication": {
			"auth: [{driver: userpass}]", "AUTH = [{driver = userpass}]",
			`auth: [{driver: userpass}, {driver: http, config {url: "http://127.0.0.1:1/secret"}}]`,
		},
		"accounts": {fmt.Sprintf(accounts, "to"), fmt.Sprintf(accounts, `"to"`), "mappings { From: to }"},
		"stores":   {},
	} {
		t.Run(section, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startAlertSite(t, 3, func(s *alertSite) {
					s.comparesFiles = true
					for _, server := range s.Servers {
						if section == "stores" {
							dir := t.TempDir()
							c.common, c.same = fmt.Sprintf(stores, dir, ""), fmt.Sprintf(stores, dir, "")
							c.other = fmt.Sprintf(stores, dir, ", extra { driver: memory }")
						}
						own := map[bool]string{false: c.common, true: c.same}[server == s.last]
						server.Settings.Config += "\n" + own + "\n"
					}
				})
				s.awaitNothing()
				s.reload(c.same, c.other)
				want := "configuration:" + section + " differs between the servers: one version is on " +
					s.first.Name + ", " + s.Servers[1].Name + ", and another on " + s.last.Name
				r := s.awaitDoctor(want, func(r printedResult) bool { return r.count(want) == 1 })
				if !r.OK || r.count("differs") != 1 || r.count("secret") != 0 {
					t.Errorf("doctor says %+v", r)
				}
			})
		})
	}
}

func TestOutageOfABackendEndsWithALoginOnAnyServer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 3, func(s *alertSite) {
			url := s.serveHTTP()
			for _, server := range s.Servers {
				const chain = "\nauth: [{driver: userpass}, {driver: http, config: {url: %q}}]"
				server.Settings.Config += fmt.Sprintf(chain, url)
			}
		})
		logIn := func(server int) {
			time.Sleep(time.Second)
			user := nats.UserInfo(fmt.Sprint("u", time.Now().UnixNano()), "secret")
			if nc, err := vnet.Connect(s.Servers[server].URL(), user, s.Servers[server].Dialer()); err == nil {
				nc.Close()
			}
		}
		expect := func(failing int) {
			t.Helper()
			if r := s.diagnose(); r.count("has failed on every login") != failing || r.OK != (failing == 0) {
				t.Fatalf("want %d failing, but doctor says %q", failing, r.texts())
			}
		}
		mend := stopService(s)
		for _, server := range []int{0, 0, 1, 1, 2, 2} {
			logIn(server)
		}
		expect(3)
		mend()
		logIn(1)
		expect(0)
		stopService(s)
		logIn(2)
		if r := s.diagnose(); r.OK {
			t.Errorf("after a later failure, doctor says %q", r.texts())
		}
	})
}

func TestStandbyWithAWrongLoginIsReported(t *testing.T) {
	t.Parallel()
	dsn := testdb.Start(t, dbserver.Postgres).DSN
	c := reserveCluster(t, 3, fmt.Sprintf("storage { db { driver: postgres, dsn: %q } }", dsn)).start()
	owner := c.sharedOwner()
	s := &alertSite{cluster: c, first: owner, last: c.except(owner.Name)[0], sys: connect(t, owner, "sys")}
	wrong := dsn + "&user=stranger"
	s.reload(dsn, wrong)
	r := s.awaitDoctor("the standby", func(r printedResult) bool { return r.count("store:db could not be taken") == 1 })
	if r.OK || r.count("stranger") == 0 {
		t.Errorf("doctor says %+v", r)
	}
	s.reload(wrong, dsn)
	s.awaitDoctor("its end", func(r printedResult) bool { return r.OK })
	if c.sharedOwner() != owner {
		t.Error("the trials have displaced the owner")
	}
}
