//go:build integration

package mesh

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestPeersAreAdmittedByEverySpellingOfTheirSubject(t *testing.T) {
	const email = "CN=site1,O=Acme,1.2.840.113549.1.9.1="
	for user, admitted := range map[string]bool{
		email + "#0c03614062": true, email + "a@b": true, "CN=site1,O=Acme": true,
		email + "#0c03614063": false, email + "a@c": false, "CN=site1": false,
	} {
		mapped := func(t *testing.T) (tls, authorization string) {
			ca := certstest.NewAuthority(t, "peers")
			leaf := certstest.Localhost()
			leaf.Subject = []string{"emailAddress=a@b", "CN=site1", "O=Acme"}
			tls = fmt.Sprintf("tls {%s, ca_file: %q, timeout: 30, verify_and_map: true}\n",
				ca.Issue(t, leaf).Fields(), ca.Pair().CertFile)
			return tls, fmt.Sprintf("authorization {user: %q, timeout: 30}\n", user)
		}
		t.Run("route/"+user, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				tls, authorization := mapped(t)
				c := network(t, nil)
				a := c.Add(settings{Cluster: tls + authorization})
				c.Add(settings{Cluster: tls + authorization, Routes: []string{a.RouteURL()}})
				if admitted {
					c.AwaitMesh()
				} else {
					a.Log.Await("authentication error")
				}
			})
		})
		t.Run("gateway/"+user, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				tls, authorization := mapped(t)
				c := network(t, nil)
				a := c.ReserveCluster("A", 1, settings{Config: plain, Gateway: tls + authorization})[0]
				b := c.ReserveCluster("B", 1, settings{Config: plain, Gateway: tls + authorization})[0]
				b.Settings.Gateways = []string{fmt.Sprintf(`{name: A, url: "nats://%s"}`, a.GatewayAddr)}
				a.Start()
				b.Start()
				if admitted {
					c.AwaitSuperCluster()
				} else {
					a.Log.Await("authentication error")
				}
			})
		})
		t.Run("leaf node/"+user, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				tls, authorization := mapped(t)
				c := network(t, nil)
				hub, address := addHub(c, "", tls+authorization)
				spoke := addSpoke(c, "", remote(address, tls))
				if admitted {
					expectFlow(t, spoke, spoke.Connect(), hub.Connect(), "up")
				} else {
					spoke.Log.Await("Authorization Violation")
				}
			})
		})
	}
}
