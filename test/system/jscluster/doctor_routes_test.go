//go:build integration

package jscluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// routeMistake is a wrong setting of the third server, with the words in which doctor must report it.
type routeMistake struct {
	make          func(*testcluster.Settings)
	cause, remedy string
}

var routeMistakes = map[string]routeMistake{
	"cluster name": {func(s *testcluster.Settings) { s.Cluster += "\nname: other" }, `"other"`, "`cluster.name`"},
	"server name": {
		func(s *testcluster.Settings) { s.Config += "\nserver_name: n2" }, `duplicate name: "n2"`, "`server_name`",
	},
	"password": {func(s *testcluster.Settings) {
		s.Cluster = strings.ReplaceAll(s.Cluster, "s3cret", "wr0ng")
		s.Routes = strings.Fields(strings.ReplaceAll(strings.Join(s.Routes, " "), "s3cret", "wr0ng"))
	}, "Authorization Violation", "`cluster.authorization`"},
}

// reserveWithRoutePassword returns three servers, of which the first few are in everybody's routes.
func reserveWithRoutePassword(t *testing.T, seeds int) *cluster {
	c := reserveCluster(t, 3)
	var routes []string
	for _, s := range c.Servers[:seeds] {
		routes = append(routes, "nats://route:s3cret@"+s.RouteAddr)
	}
	for _, s := range c.Servers {
		s.Settings.Routes = routes
		s.Settings.Cluster = "authorization { user: route, password: s3cret }"
	}
	return c
}

// awaitRefusal waits for a finding with the cause and its remedy. No finding may merely advise to start a server.
func (d doctorClient) awaitRefusal(m routeMistake) {
	d.t.Helper()
	d.until(func(r doctor.Result) (found bool) {
		for _, f := range r.Findings {
			if text := f.Error(); strings.Contains(text, "s3cret") || strings.Contains(text, "wr0ng") {
				d.t.Fatalf("a password is shown: %s", text)
			}
			if strings.HasPrefix(f.Advice, "Start ") {
				return false
			}
			found = found || strings.Contains(f.Summary, m.cause) && strings.Contains(f.Advice, m.remedy)
		}
		return found
	})
}

func (d doctorClient) awaitNoFindings() {
	d.t.Helper()
	d.until(func(r doctor.Result) bool { return r.OK && r.Servers == 3 && len(r.Findings) == 0 })
}

func TestDoctorRepeatsWhyARouteIsRefused(t *testing.T) {
	for name, mistake := range routeMistakes {
		for _, when := range []string{"at the first start", "after an edit"} {
			t.Run(name+" "+when, func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) {
					c := reserveWithRoutePassword(t, 3)
					wrong, right := c.Servers[2], c.Servers[2].Settings
					if when == "after an edit" {
						c.start()
						wrong.Stop()
					} else {
						c.Servers[0].Start()
						c.Servers[1].Start()
					}
					mistake.make(&wrong.Settings)
					if when == "after an edit" && name == "server name" { // its folder would refuse another name
						wrong.Settings.Config = strings.Replace(wrong.Settings.Config, `/n3"`, `/new"`, 1)
					}
					wrong.Start()
					for _, s := range c.Servers {
						doctorOf(t, s).awaitRefusal(mistake)
					}

					wrong.Stop()
					d := doctorOf(t, c.Servers[1])
					d.until(func(r doctor.Result) (advised bool) {
						for _, f := range r.Findings {
							if strings.Contains(f.Advice, mistake.remedy) {
								return false
							}
							advised = advised || strings.HasPrefix(f.Advice, "Start ")
						}
						return advised
					})
					wrong.Settings = right
					if when == "at the first start" && name == "server name" {
						wrong.Settings.Config = strings.Replace(wrong.Settings.Config, `/n3"`, `/new"`, 1)
					}
					wrong.Start()
					d.awaitNoFindings()
				})
			})
		}
	}
}

func TestDoctorWarnsOfARefusedServerThatIsInNobodysRoutes(t *testing.T) {
	for name, mistake := range routeMistakes {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				c := reserveWithRoutePassword(t, 1)
				for _, s := range c.Servers {
					s.Settings.Config = accounts // no JetStream, so no list of members
				}
				wrong, right := c.Servers[2], c.Servers[2].Settings
				mistake.make(&wrong.Settings)
				for _, s := range c.Servers {
					s.Start()
				}
				d := doctorOf(t, c.Servers[0])
				d.awaitRefusal(routeMistake{remedy: mistake.remedy})
				d.awaitWell()
				wrong.Stop()
				wrong.Settings = right
				wrong.Start()
				d.awaitNoFindings()
			})
		})
	}
}

func TestARefusedRouteFailsDoctorOnlyOnTheServerThatDialsIt(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		asked, dialling, foreign := c.Servers[0], c.Servers[1], c.Servers[2]
		for _, s := range c.Servers {
			s.Settings.Config = accounts // no JetStream, so no list of members
			s.Settings.Routes = []string{"nats://" + asked.RouteAddr}
		}
		dialling.Settings.Routes = append(dialling.Settings.Routes, "nats://"+foreign.RouteAddr)
		foreign.Settings.Routes = []string{"nats://" + foreign.RouteAddr}
		foreign.Settings.Cluster = "name: other"
		for _, s := range c.Servers {
			s.Start()
		}
		for server, wantOK := range map[*testcluster.Server]bool{asked: true, dialling: false} {
			doctorOf(t, server).until(func(r doctor.Result) bool {
				refused := func(f doctor.Finding) bool { return strings.Contains(f.Summary, "gets no route") }
				return r.OK == wantOK && slices.ContainsFunc(r.Findings, refused)
			})
		}
	})
}

func TestDoctorRepeatsWhyTheCertificateOfARouteIsRefused(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		c := reserveCluster(t, 3)
		trusted, foreign := certstest.NewAuthority(t, "trusted"), certstest.NewAuthority(t, "foreign")
		for i, issuer := range []*certstest.Authority{trusted, trusted, foreign} {
			s := c.Servers[i]
			s.Settings.Cluster = fmt.Sprintf("tls { %s, ca_file: %q }",
				issuer.Issue(t, certstest.Localhost()).Fields(), trusted.File)
			s.Start()
		}
		doctorOf(t, c.Servers[0]).awaitRefusal(routeMistake{cause: "unknown authority", remedy: "`cluster.tls`"})
	})
}
