//go:build integration

package mqtt

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/crypto/bcrypt"

	sqlauth "github.com/trellismq/trellis/auth-drivers/sql"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// sitesGuide runs the files of the guide "Sites and a hub". Keys at their top stand for the environment.
type sitesGuide struct {
	*testcluster.Cluster
	t        *testing.T
	page     string
	db       *sql.DB
	hub      *testcluster.Server
	leafAddr string
}

// quote returns the first group of a pattern's match in the guide.
func (g *sitesGuide) quote(pattern string) string {
	match := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(g.page)
	equal(g.t, "the guide has "+pattern, match != nil, true)
	return match[1]
}

func (g *sitesGuide) file(name string) string {
	return fmt.Sprintf("STATE = %q\n", g.t.TempDir()) + g.quote("`"+name+"`:\\s+```nats(.*?)```")
}

func startDocumentedHub(t *testing.T) *sitesGuide {
	page, err := os.ReadFile("../../../docs/guides/clusters/sites.md")
	must(t, err)
	g := &sitesGuide{Cluster: testcluster.Start(t, testcluster.Options{}), t: t, page: string(page)}
	file := filepath.Join(t.TempDir(), "sites.db")
	g.db, err = sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)")
	must(t, err)
	t.Cleanup(func() { g.db.Close() })
	_, err = g.db.Exec(g.quote(`"(CREATE TABLE.*?)"`))
	must(t, err)

	drivers := testcluster.Drivers()
	drivers.Auth = append(drivers.Auth, sqlauth.Driver{})
	g.hub = g.Reserve()
	g.hub.Drivers = &drivers
	g.leafAddr = g.hub.ReserveLeafAddr()
	config := fmt.Sprintf("SITES = %q\nOFFICE_PASSWORD = s3cret\n", file) +
		strings.Replace(g.file("hub.conf"), "0.0.0.0:7422", g.leafAddr, 1)
	g.hub.Settings = testcluster.Settings{Standalone: true, Config: config}
	g.hub.Start()
	return g
}

func (g *sitesGuide) addSite(name string) (site *testcluster.Server, mqttAddr string) {
	password := g.quote(`SITE_PASSWORD='(.*?)'`)
	hash, err := bcrypt.GenerateFromPassword([]byte(password), bcrypt.MinCost)
	must(g.t, err)
	_, err = g.db.Exec("INSERT INTO sites VALUES (?, ?)", name, string(hash))
	must(g.t, err)
	mqttAddr = freeport.Addr(g.t)
	config := fmt.Sprintf("SITE = %q\nSITE_PASSWORD = %q\n", name, password) +
		strings.NewReplacer("hub.example.com:7422", g.leafAddr, "0.0.0.0:1883", mqttAddr).Replace(g.file("site.conf"))
	site = g.Reserve()
	site.Settings = testcluster.Settings{Standalone: true, Config: config}
	site.Start()
	site.AwaitLeafs(1)
	return site, mqttAddr
}

func TestDocumentedSitesGetEachReadingToTheHubOnce(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		g := startDocumentedHub(t)
		oslo, osloAddr := g.addSite("site-oslo")
		rome, romeAddr := g.addSite("site-rome")
		measure := func(n int) {
			for prefix, addr := range map[string]string{"o": osloAddr, "r": romeAddr} {
				pump := Open(t, addr, 5, Connect{})
				equal(t, "the code", pump.Publish(at(1, "telemetry/pump1", prefix+strconv.Itoa(n))), 0)
			}
		}
		measure(1)

		link := g.Link(oslo, g.hub)
		link.Stall()
		measure(2)
		time.Sleep(20 * time.Second)
		oslo.AwaitLeafs(0)
		g.hub.AwaitLeafs(1)
		link.Heal()
		g.hub.AwaitLeafs(2)

		g.hub.Kill()
		measure(3)
		rome.Kill()
		rome.Start()
		g.hub.Start()
		measure(4)
		time.Sleep(40 * time.Second) // a delivery that was under way at the kill waits for ack_wait
		streamsOf(t, g.hub.Connect(nats.UserInfo("office", "s3cret"))).awaitReadings(map[string]string{
			"readings.site-oslo.pump1": "o1o2o3o4", "readings.site-rome.pump1": "r1r2r3r4",
		})
		streamsOf(t, rome.Connect()).awaitReadings(map[string]string{"readings.pump1": "r1r2r3r4"})

		_, err := g.db.Exec("DELETE FROM sites WHERE name = 'site-rome'")
		must(t, err)
		time.Sleep(time.Minute)
		g.hub.AwaitLeafs(1)
	})
}
