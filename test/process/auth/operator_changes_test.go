//go:build integration

package auth

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

const reloadDone = "Reloaded server configuration"

// startCluster starts a server for each set of options, and adds the block that joins them.
func startCluster(t *testing.T, options ...server.Options) (servers []*server.Server) {
	t.Helper()
	var addresses, routes []string
	for range options {
		address := freeport.Addr(t)
		addresses = append(addresses, address)
		routes = append(routes, fmt.Sprintf(`"nats://%s"`, address))
	}
	for i, o := range options {
		o.Config += fmt.Sprintf("cluster { name: C, listen: %q, routes: [%s] }\n",
			addresses[i], strings.Join(routes, ","))
		servers = append(servers, server.Start(t, o))
	}
	return servers
}

// awaitRefusal waits until a server no longer lets a user in.
func awaitRefusal(t *testing.T, s *server.Server, u *realm.User) {
	t.Helper()
	await(t, "the refusal", func() bool {
		nc, err := nats.Connect(s.URL(""), u.Option(), nats.NoReconnect(), nats.IgnoreDiscoveredServers())
		nc.Close()
		return err != nil && strings.Contains(err.Error(), notAuthorized)
	})
}

func TestPushesDuringReloadsAreKept(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	config := r.Config("{ type: full, dir: jwts }", r.System)
	s := startProgram(t, config)
	nc := administrator(t, s, r)
	var pushed []string
	var pushing sync.WaitGroup
	var isDone atomic.Bool
	pushing.Go(func() {
		defer isDone.Store(true)
		for range 100 {
			a := r.Account("A")
			m, err := nc.Request(updateClaims, []byte(a.JWT()), natsgo.Patience)
			if err != nil || !strings.Contains(string(m.Data), "jwt updated") {
				t.Errorf("the push gets %v, %v", m, err)
				return
			}
			pushed = append(pushed, a.Public)
		}
	})
	defer pushing.Wait()
	for !isDone.Load() {
		expectReload(t, s, config, reloadDone)
	}
	stored := listed(t, nc)
	if lost := slices.DeleteFunc(pushed, func(key string) bool { return slices.Contains(stored, key) }); len(lost) > 0 {
		t.Errorf("the server lacks %d accounts", len(lost))
	}
}

func TestReloadChangesTheKindOfResolver(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := startProgram(t, r.Memory())
	expectReload(t, s, r.Config(full(""), r.System), reloadDone)
	updated(t, request(t, administrator(t, s, r), updateClaims, a.JWT()), a.Public, "jwt updated")
	enter(t, s, a.User())
	expectReload(t, s, r.Memory(a), reloadDone)
	a.Claims.Revoke(jwt.All)
	push(t, s, r, a)
}

func TestPushBringsStreamsBackWithoutALogin(t *testing.T) {
	t.Parallel()
	for _, resolver := range []string{full("allow_delete: true"), "{ type: cache, dir: jwts }"} {
		r := realm.New(t)
		a := r.Account("A")
		a.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1}
		options := server.Options{Config: r.Config(resolver, r.System, a) + "jetstream { store_dir: js }\n"}
		options.Dir = t.TempDir()
		s := server.Start(t, options)
		owner := natsgo.Connect(t, s.URL(""), a.User().Option())
		if _, err := owner.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), natsgo.Patience); err != nil {
			t.Fatal(err)
		}
		owner.Close()
		issued := time.Now().Unix()
		for _, step := range []string{"reload", "restart"} {
			issued += 2
			request(t, administrator(t, s, r), "$SYS.REQ.CLAIMS.DELETE", r.DeletionAt(issued-1, a.Public))
			if step == "reload" {
				expectReload(t, s, options.Config, reloadDone)
			} else {
				s.Stop()
				s = server.Start(t, options)
			}
			nc := administrator(t, s, r)
			request(t, nc, updateClaims, a.JWTAt(issued))
			await(t, "the stream after a "+step, func() bool {
				m, err := nc.Request("$SYS.REQ.SERVER.PING.JSZ", nil, natsgo.Patience)
				return err == nil && strings.Contains(string(m.Data), `"streams":1`)
			})
		}
	}
}

func TestImportStartsWhenItsExporterBecomesKnown(t *testing.T) {
	t.Parallel()
	for _, cause := range []string{"push", "end of an outage"} {
		t.Run(cause, func(t *testing.T) {
			t.Parallel()
			r := realm.New(t)
			exporter, importer := r.Account("E"), r.Account("I")
			exporter.Claims.Exports.Add(&jwt.Export{Subject: "news", Type: jwt.Stream})
			importer.Claims.Imports.Add(&jwt.Import{Subject: "news", Account: exporter.Public, Type: jwt.Stream})
			texts := map[string]string{
				exporter.Public: exporter.JWT(), importer.Public: importer.JWT(), r.System.Public: r.System.JWT(),
			}
			var isKnown atomic.Bool
			resolver := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
				key := path.Base(request.URL.Path)
				if key == exporter.Public && !isKnown.Load() {
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				_, _ = io.WriteString(w, texts[key])
			}))
			t.Cleanup(resolver.Close)
			options := server.Options{Config: r.Config(fmt.Sprintf("URL(%q)", resolver.URL))}
			if cause == "push" {
				options.Config = r.Config(full(""), r.System, importer)
			}
			servers := startCluster(t, options, options)
			reader := natsgo.Connect(t, servers[0].URL(""), importer.User().Option(), nats.Timeout(natsgo.Patience))
			news := natsgo.Subscribe(t, reader, "news")
			isKnown.Store(true)
			if cause == "push" {
				push(t, servers[1], r, exporter)
			}
			writer := natsgo.Connect(t, servers[1].URL(""), exporter.User().Option(), nats.IgnoreDiscoveredServers())
			await(t, "a message", func() bool {
				natsgo.Publish(t, writer, "news", "")
				count, _, _ := news.Pending()
				return count > 0
			})
		})
	}
}

func TestCacheFetchesTheSystemAccount(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	revoked, key := r.System.User(), r.System.SigningKey()
	r.System.Claims.Revoke(revoked.Public)
	cache := startCluster(t,
		server.Options{Config: r.Config(full(""), r.System)},
		server.Options{Config: r.Config("{ type: cache, dir: jwts }")})[1]
	awaitRefusal(t, cache, revoked)
	enter(t, cache, r.System.UserBy(key))
}

func TestCacheLearnsWhatItHasMissedWhileItWasStopped(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	changed, deleted, kept := r.Account("CHANGED"), r.Account("DELETED"), r.Account("KEPT")
	revoked := changed.User()
	cached := server.Options{Config: r.Config("{ type: cache, dir: jwts }", r.System), Dir: t.TempDir()}
	files := filepath.Join(cached.Dir, "jwts")
	if err := os.Mkdir(files, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, a := range []*realm.Account{changed, deleted, kept} {
		write(t, files, a.Public+".jwt", a.JWTAt(time.Now().Unix()-60))
	}
	alone := server.Start(t, cached)
	enter(t, alone, kept.User()) // without an answer, it serves what it has
	alone.Stop()

	changed.Claims.Revoke(revoked.Public)
	complete := server.Options{
		Config: r.Config(full("allow_delete: true"), r.System, changed, deleted, kept), Dir: t.TempDir(),
	}
	s := server.Start(t, complete)
	request(t, administrator(t, s, r), "$SYS.REQ.CLAIMS.DELETE", r.DeletionAt(time.Now().Unix()+1, deleted.Public))
	s.Stop()

	cache := startCluster(t, complete, cached)[1]
	awaitRefusal(t, cache, revoked)
	awaitRefusal(t, cache, deleted.User())
	enter(t, cache, kept.User())
}

func TestCacheLeadsAStreamOfAnAccountThatHasNoClientThere(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	a.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1}
	named := func(name, config string) server.Options {
		return server.Options{Config: config + fmt.Sprintf("server_name: %s\njetstream { store_dir: js }\n", name)}
	}
	cache := r.Config("{ type: cache, dir: jwts }", r.System)
	servers := startCluster(t, named("full", r.Config(full(""), r.System, a)), named("a", cache), named("b", cache))
	owner := natsgo.Connect(t, servers[0].URL(""), a.User().Option())
	answers := func(subject, body, want string) bool {
		m, err := owner.Request(subject, []byte(body), time.Second)
		return err == nil && strings.Contains(string(m.Data), want)
	}
	await(t, "the stream", func() bool {
		return answers("$JS.API.STREAM.CREATE.S", `{"name":"S","num_replicas":3}`, `"created"`)
	})
	await(t, "a cache as the leader", func() bool {
		answers("$JS.API.STREAM.LEADER.STEPDOWN.S", `{"placement":{"preferred":"a"}}`, "")
		return answers("$JS.API.STREAM.INFO.S", "", `"leader":"a"`)
	})
	await(t, "a stored message", func() bool { return answers("S", "", `"seq"`) })
}

func TestExpiredSystemAccountKeepsItsRevocations(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	revoked := r.System.User()
	r.System.Claims.Revoke(revoked.Public)
	options := server.Options{Config: r.Config(full(""), r.System), Dir: t.TempDir()}
	s := server.Start(t, options)
	r.System.Claims.Expires = 1
	expired := r.System.JWTAt(time.Now().Unix() + 1)
	natsgo.Publish(t, administrator(t, s, r), updateClaims, expired)
	await(t, "the cleanup", func() bool {
		_, err := os.Stat(filepath.Join(options.Dir, "jwts", r.System.Public+".jwt.expired"))
		return err == nil
	})
	s.Stop()
	s = server.Start(t, options)
	enter(t, s, r.System.User()) // somebody must be able to push the next JWT
	awaitRefusal(t, s, revoked)
}
