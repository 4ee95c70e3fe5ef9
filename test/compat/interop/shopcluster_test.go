//go:build integration

package interop

import (
	"database/sql"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
	_ "modernc.org/sqlite"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shoptest"
	"github.com/trellismq/trellis/test/kit/web"
)

// shopProxy serves the page and the API under one name.
const shopProxy = `
	upstream api { server %s max_fails=0; server %s max_fails=0; server %s max_fails=0; }
	server {
		listen %s;
		location / { proxy_pass http://%s; }
		location /v1/ { proxy_pass http://api; }
	}`

// shopMember is what a server of a cluster, and its administrator, need beside shop.conf.
const shopMember = `
	server_name: %s
	cluster { name: shop, listen: %q, routes: ["nats://%s"] }
	admin_socket: admin.sock
	deployments {}
	merge_blocks: [accounts]
	accounts { SYS { users: [{ user: admin, password: secret }] } }
	system_account: SYS
`

var shopServers = []string{"n0", "n1", "n2"}

// clusteredShop is the shop's backend, and three servers on which the stock program runs shop.conf.
type clusteredShop struct {
	t        *testing.T
	site     *shoptest.Site
	api      string // where the page finds the HTTP API
	options  map[string]server.Options
	running  map[string]*server.Server // the latest process of each server
	backends []*server.Server          // all processes of the backend so far
}

func startShop(t *testing.T, behindNginx bool) *clusteredShop {
	apis := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	s := &clusteredShop{
		t: t, site: shoptest.New(t), api: "http://" + apis[0],
		options: make(map[string]server.Options), running: make(map[string]*server.Server),
	}
	if behindNginx {
		proxy := freeport.Addr(t)
		startNginx(t, proxy, fmt.Sprintf(shopProxy, apis[0], apis[1], apis[2], proxy, s.site.Backend))
		s.site.Origin, s.api = "http://"+proxy, ""
	}
	for i, name := range shopServers {
		config := shoptest.Edit(t, s.site.Config(t, apis[i]), "users: billing", "users: [billing, admin]")
		s.options[name] = server.Options{
			Dir: shoptest.Copy(t), Listen: freeport.Addr(t), Args: web.AnyPort, Env: []string{"REPLICAS=3"},
			Config: config + fmt.Sprintf(shopMember, name, routes[i], strings.Join(routes, `", "nats://`)),
		}
	}
	s.startBackend()
	s.start("all")
	return s
}

func (s *clusteredShop) urls() string {
	var urls []string
	for _, options := range s.options {
		urls = append(urls, "nats://"+options.Listen)
	}
	return strings.Join(urls, ",")
}

func (s *clusteredShop) backend() *server.Server { return s.backends[len(s.backends)-1] }

func (s *clusteredShop) startBackend() {
	backend := s.site.Launch(s.t, "", "-api", s.api, "-servers", s.urls())
	s.reportOnFailure("the backend", backend)
	s.backends = append(s.backends, backend)
	backend.WaitFor(shoptest.Ready)
}

func (s *clusteredShop) reportOnFailure(name string, process *server.Server) {
	s.t.Cleanup(func() {
		if s.t.Failed() {
			s.t.Logf("the log of %s:\n%s", name, process.Stderr())
		}
	})
}

// start takes a server's name, or "all". It returns when all servers are healthy.
func (s *clusteredShop) start(which string) {
	for _, name := range shopServers {
		if which == name || which == "all" {
			s.running[name] = server.Start(s.t, s.options[name])
			s.reportOnFailure(name, s.running[name])
		}
	}
	for name, process := range s.running {
		poll.Until(s.t, func() error {
			if health := web.Of(process, s.t).Request(http.MethodGet, "/healthz"); health.Status != http.StatusOK {
				return fmt.Errorf("%s says %s", name, health.Body)
			}
			return nil
		})
	}
}

// stop takes a server's name, or "all".
func (s *clusteredShop) stop(which string) {
	for name, process := range s.running {
		if which != name && which != "all" {
			continue
		}
		if code := process.Stop(); code != 0 {
			s.t.Errorf("%s has ended with the code %d", name, code)
		}
	}
}

// command runs trellis in the folder of a server.
func (s *clusteredShop) command(name string, args ...string) (string, error) {
	cmd := server.Command(s.t, server.Binary(s.t), args...)
	cmd.Dir = s.options[name].Dir
	cmd.Env = slices.Concat(os.Environ(), s.options[name].Env, []string{
		"NATS_URL=nats://" + s.options[name].Listen, "NATS_USER=admin", "NATS_PASSWORD=secret",
	})
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: trellis %s: %w\n%s", name, strings.Join(args, " "), err, output)
	}
	return string(output), err
}

// administer runs a command that must succeed at once.
func (s *clusteredShop) administer(args ...string) {
	if _, err := s.command(shopServers[0], args...); err != nil {
		s.t.Fatal(err)
	}
}

// repeat runs a command with the configuration of a server until it succeeds.
func (s *clusteredShop) repeat(name string, args ...string) (output string) {
	poll.Until(s.t, func() (err error) {
		output, err = s.command(name, append(args, "-c", "server.conf")...)
		return err
	})
	return output
}

// awaitFinding returns when doctor complains with a text.
func (s *clusteredShop) awaitFinding(text string) {
	poll.Until(s.t, func() error {
		output, err := s.command(shopServers[0], "doctor", "-c", "server.conf")
		if err == nil || !strings.Contains(output, text) {
			return fmt.Errorf("doctor does not complain of %s: %s", text, output)
		}
		return nil
	})
}

// reconfigure edits and reloads the file of each server in turn, and returns when the declarations have taken effect.
func (s *clusteredShop) reconfigure(old, replacement string) {
	for _, name := range shopServers {
		options := s.options[name]
		options.Config = shoptest.Edit(s.t, options.Config, old, replacement)
		s.options[name] = options
		if line := s.running[name].Reload(options.Config); !strings.HasPrefix(line.Text, "Reloaded") {
			s.t.Fatalf("%s: %s", name, line.Text)
		}
	}
	s.repeat(shopServers[0], "declare", "status")
}

// swapStore moves all streams from the implicit store to one of another driver.
func (s *clusteredShop) swapStore(driver string) {
	s.reconfigure("deployments {}", fmt.Sprintf(`deployments {}
		storage { archive { driver: %s, file: archive.db } }`, driver))
	s.administer("store", "move", "-c", "server.conf", "--from", "default", "--to", "archive")
}

func (s *clusteredShop) asBilling() nats.Option { return nats.UserInfo("billing", "change-me") }

func (s *clusteredShop) streamInfo(login nats.Option, stream string) (info *nats.StreamInfo) {
	nc := natsgo.Connect(s.t, s.urls(), login, nats.Timeout(server.Patience))
	defer nc.Close()
	js, err := nc.JetStream(nats.MaxWait(5 * time.Second))
	if err != nil {
		s.t.Fatal(err)
	}
	poll.Until(s.t, func() error {
		info, err = js.StreamInfo(stream)
		if err == nil && info.Cluster.Leader == "" {
			return errors.New(stream + " has no leader")
		}
		return err
	})
	return info
}

// expectNewsLimit checks max_msgs of each customer's stream.
func (s *clusteredShop) expectNewsLimit(want string) {
	var tokens string
	s.withDatabase(func(db *sql.DB) error {
		return db.QueryRowContext(s.t.Context(), "SELECT group_concat(token) FROM sessions").Scan(&tokens)
	})
	for token := range strings.SplitSeq(tokens, ",") {
		poll.Until(s.t, func() error {
			if got := strconv.FormatInt(s.streamInfo(nats.Token(token), "NEWS").Config.MaxMsgs, 10); got != want {
				return fmt.Errorf("a stream NEWS has max_msgs %s, want %s", got, want)
			}
			return nil
		})
	}
}

func (s *clusteredShop) removeCustomer(name string) {
	s.withDatabase(func(db *sql.DB) error {
		_, err := db.ExecContext(s.t.Context(), "DELETE FROM sessions WHERE user = ?", name)
		return err
	})
}

func (s *clusteredShop) withDatabase(use func(*sql.DB) error) {
	db, err := sql.Open("sqlite", s.site.Database()+"?_pragma=busy_timeout(30000)")
	if err != nil {
		s.t.Fatal(err)
	}
	defer db.Close()
	if err := use(db); err != nil {
		s.t.Fatal(err)
	}
}
