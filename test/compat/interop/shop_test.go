package interop

import (
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"

	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shoptest"
	"github.com/trellismq/trellis/test/kit/web"
)

// shopProxy serves the page and the API under one name.
const shopProxy = `
	upstream api { server %s; server %s; server %s; }
	server {
		listen %s;
		location / { proxy_pass http://%s; }
		location /v1/ { proxy_pass http://api; }
	}`

// node/shop.mjs has the checks. The stock program runs shop.conf on three servers.
func TestShopPageLogsInByCookieAndResumesAcrossRestarts(t *testing.T) {
	chromium := installPlaywright(t)
	for _, path := range []string{"directly", "behind nginx"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			site := shoptest.New(t)
			apis := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
			api := "http://" + apis[0]
			if path == "behind nginx" {
				proxy := freeport.Addr(t)
				startNginx(t, proxy, fmt.Sprintf(shopProxy, apis[0], apis[1], apis[2], proxy, site.Backend))
				site.Origin, api = "http://"+proxy, ""
			}
			cluster := newShopCluster(t, site, apis)
			shop := site.Launch(t, "", "-api", api, "-servers", cluster.urls())
			poll.Until(t, func() error {
				_, err := os.Stat(site.Database())
				return err
			})
			cluster.start("all")
			shop.WaitFor(shoptest.Ready)

			urls := map[string]string{"page": site.Origin}
			runConsoleScript(t, "shop.mjs", chromium, urls, func(command, argument string) {
				switch command {
				case "stop":
					cluster.stop(argument)
				case "start":
					cluster.start(argument)
				case "remove":
					removeCustomer(t, site, argument)
				}
			})
		})
	}
}

// shopCluster has the servers n0, n1 and n2. Its methods take one of these names, or "all".
type shopCluster struct {
	t       *testing.T
	options map[string]server.Options
	running map[string]*server.Server
}

func newShopCluster(t *testing.T, site *shoptest.Site, apis []string) *shopCluster {
	c := &shopCluster{t: t, options: make(map[string]server.Options), running: make(map[string]*server.Server)}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i, route := range routes {
		name := fmt.Sprint("n", i)
		c.options[name] = server.Options{
			Dir: t.TempDir(), Listen: freeport.Addr(t), Args: web.AnyPort,
			Config: strings.Replace(site.Config(t, apis[i]), "REPLICAS: 1", "REPLICAS: 3", 1) + fmt.Sprintf(`
				server_name: %s
				cluster { name: shop, listen: %q, routes: ["nats://%s"] }`,
				name, route, strings.Join(routes, `", "nats://`)),
		}
	}
	return c
}

func (c *shopCluster) urls() string {
	var urls []string
	for _, options := range c.options {
		urls = append(urls, "nats://"+options.Listen)
	}
	return strings.Join(urls, ",")
}

// start returns when all servers are healthy.
func (c *shopCluster) start(which string) {
	for name, options := range c.options {
		if which == name || which == "all" {
			c.running[name] = server.Start(c.t, options)
		}
	}
	for name, s := range c.running {
		poll.Until(c.t, func() error {
			if health := web.Of(s, c.t).Request(http.MethodGet, "/healthz"); health.Status != http.StatusOK {
				return fmt.Errorf("%s says %s", name, health.Body)
			}
			return nil
		})
	}
}

func (c *shopCluster) stop(which string) {
	for name, s := range c.running {
		if which == name || which == "all" {
			s.Stop()
		}
	}
}

func removeCustomer(t *testing.T, site *shoptest.Site, name string) {
	db, err := sql.Open("sqlite", site.Database()+"?_pragma=busy_timeout(30000)")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	if _, err := db.ExecContext(t.Context(), "DELETE FROM sessions WHERE user = ?", name); err != nil {
		t.Fatal(err)
	}
}
