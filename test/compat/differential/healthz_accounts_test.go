package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

const statusHealthy, statusUnavailable = "200 OK", "503 Service Unavailable"

// operatorSite is a single server or a cluster, with the stream S and its consumer C in each of some accounts.
type operatorSite struct {
	options []server.Options
	servers []*server.Server
	site    string // the URL of the first server's monitoring
}

func startOperatorSite(t *testing.T, program, config string, size int, accounts ...*realm.Account) *operatorSite {
	t.Helper()
	s, address := new(operatorSite), freeport.Addr(t)
	s.site = "http://" + address
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i := range size {
		own := config + fmt.Sprintf("\nserver_name: n%d, jetstream { store_dir: data }\n", i)
		if i == 0 {
			own += fmt.Sprintf("http: %q\n", address)
		}
		if size > 1 {
			own += fmt.Sprintf(`cluster { name: C, listen: %q, routes: ["nats://%s"] }`,
				routes[i], strings.Join(routes, `", "nats://`))
		}
		s.options = append(s.options, server.Options{Program: program, Config: own, Dir: t.TempDir()})
		s.servers = append(s.servers, server.Start(t, s.options[i]))
	}
	for _, a := range accounts {
		user := tenant{t, natsgo.Connect(t, s.servers[0].URL(""), a.User().Option())}
		user.await("STREAM.CREATE.S", fmt.Sprintf(`{"name":"S","num_replicas":%d}`, size), hasCurrent(0))
		user.consumer("S", "C", "")
		user.nc.Close()
	}
	return s
}

// restart starts all servers again, with a text of their configuration replaced.
func (s *operatorSite) restart(t *testing.T, old, next string) {
	t.Helper()
	for _, running := range s.servers {
		running.Stop()
	}
	for i, o := range s.options {
		o.Config = strings.Replace(o.Config, old, next, 1)
		s.servers[i] = server.Start(t, o)
	}
}

// awaitHealth waits until a check has an HTTP status, and a text in its error.
func awaitHealth(t *testing.T, url, status, text string) {
	t.Helper()
	eventually(t, func() error {
		got := fieldsOfPage(url)
		if !slices.Contains(got["HTTP status"], status) || !strings.Contains(fmt.Sprint(got["error"]), text) {
			return fmt.Errorf("%s: %v, want %s %s", url, got, status, text)
		}
		return nil
	})
}

// requireSameHealth waits until nats-server has a status for the first account, and compares the checks of all.
func requireSameHealth(t *testing.T, sites pair[*operatorSite], status string, accounts ...*realm.Account) {
	t.Helper()
	var queries []string
	for _, a := range accounts {
		for _, more := range []string{"&stream=S", "&stream=S&consumer=C", "", "&details=1"} {
			queries = append(queries, "/healthz?account="+a.Public+more)
		}
	}
	awaitHealth(t, sites.reference.site+queries[0], status, "")
	requireSameAnswers(t, status, append(queries, "/healthz"), func(query string) pair[fieldSet] {
		return both(sites, func(s *operatorSite) fieldSet {
			fields := fieldsOfPage(s.site + query)
			// Trellis also warns of streams that it does not serve.
			maps.DeleteFunc(fields, func(path string, _ []string) bool { return strings.HasPrefix(path, "warnings.") })
			return fields
		})
	})
}

func TestHealthOfAnExpiredAccountIsTheSame(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		start := func(t *testing.T, resolver string) (*realm.Realm, pair[*operatorSite], []*realm.Account) {
			t.Parallel()
			r := realm.New(t)
			ending, lasting := r.Account("ending"), r.Account("lasting")
			ending.Claims.Limits.DiskStorage = 1 << 20
			lasting.Claims.Limits.DiskStorage = 1 << 20
			config := r.Config(resolver, r.System, ending, lasting)
			sites := both(bothPrograms(t), func(program string) *operatorSite {
				return startOperatorSite(t, program, config, size, ending, lasting)
			})
			requireSameHealth(t, sites, statusHealthy, ending, lasting)
			return r, sites, []*realm.Account{ending, lasting}
		}
		t.Run(fmt.Sprint("while running, servers: ", size), func(t *testing.T) {
			r, sites, accounts := start(t, "{ type: full, dir: jwt }")
			ending := accounts[0]
			admins := both(sites, func(s *operatorSite) *nats.Conn {
				return natsgo.Connect(t, s.servers[0].URL(""), r.System.User().Option())
			})
			push := func(expires int64) {
				ending.Claims.Expires = expires
				both(admins, func(nc *nats.Conn) any {
					return responseTo(t, nc, "$SYS.REQ.CLAIMS.UPDATE", ending.JWT())
				})
			}
			push(time.Now().Add(5 * time.Second).Unix())
			requireSameHealth(t, sites, statusUnavailable, accounts...)
			push(0)
			requireSameHealth(t, sites, statusHealthy, accounts...)
		})
		t.Run(fmt.Sprint("while stopped, servers: ", size), func(t *testing.T) {
			_, sites, accounts := start(t, "MEMORY")
			ending := accounts[0]
			valid := ending.JWT()
			ending.Claims.Expires = time.Now().Add(-time.Minute).Unix()
			sites.trellis.restart(t, valid, ending.JWT())
			sites.reference.restart(t, valid, ending.JWT())
			// nats-server cannot load the account, so it does not name the cause, and fails the plain check too.
			query := "/healthz?stream=S&account=" + ending.Public
			awaitHealth(t, sites.reference.site+query, statusUnavailable, "")
			awaitHealth(t, sites.trellis.site+query, statusUnavailable, "is expired")
			awaitHealth(t, sites.trellis.site+"/healthz", statusHealthy, "")
		})
	}
}

// Its streams are only a warning in the check of the whole server, which nats-server fails.
func TestHealthOfAnAccountThatHasLostJetStreamFails(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	a.Claims.Limits.DiskStorage = 1 << 20
	config := r.Config("{ type: full, dir: jwt }", r.System, a)
	sites := both(bothPrograms(t), func(program string) *operatorSite {
		return startOperatorSite(t, program, config, 3, a)
	})
	a.Claims.Limits.DiskStorage = 0
	for _, s := range []*operatorSite{sites.trellis, sites.reference} {
		sys := natsgo.Connect(t, s.servers[0].URL(""), r.System.User().Option())
		responseTo(t, sys, "$SYS.REQ.CLAIMS.UPDATE", a.JWT())
		awaitHealth(t, s.site+"/healthz?stream=S&account="+a.Public, statusUnavailable, "is not current")
	}
	awaitHealth(t, sites.trellis.site+"/healthz", statusHealthy, "")
}
