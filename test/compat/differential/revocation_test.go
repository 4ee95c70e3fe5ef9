package differential

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// httpEntrance is an event stream of the HTTP API, which only Trellis has.
var httpEntrance = entrance{"HTTP", "httpapi", "httpapi"}

// A revocation is one way to take access away from the client "revoked", but not from the client "kept".
type revocation struct {
	before, after string // settings at the top level; a reload applies after, unless request is set
	leafUsers     string // of the leafnodes block
	unpins        bool   // a reload removes the client's certificate from pinned_certs
	// request revokes through the system account.
	request func(t *testing.T, sys *nats.Conn)
	admin   nats.Option

	revoked, kept *loginClient // kept is nil if all clients have the same credentials
	protocols     []string     // of the entrances to which it applies; nil for all
	mayReturn     bool         // the client may log in again
	// referenceKeepsLeafs is set if nats-server leaves the client's leaf node connections open.
	referenceKeepsLeafs bool
}

// referenceKeeps reports whether nats-server leaves a connection open. It reloads only the client port's pinned_certs.
func (r revocation) referenceKeeps(e entrance) bool {
	return r.referenceKeepsLeafs && e.protocol == "leafnodes" || r.unpins && e.port != "client"
}

func revocationsByReload(t *testing.T) map[string]revocation {
	const alice = "{user: alice, password: p}"
	accounts := func(inA, inB string) string {
		return fmt.Sprintf(`accounts {
			A { jetstream: true, users: [%s] }
			B { jetstream: true, users: [{user: bob, password: p}, %s] }
		}`, inA, inB)
	}
	bob := &loginClient{user: "bob", password: "p"}
	changed := func(after string) revocation {
		return revocation{
			before: accounts(alice, ""), after: after, revoked: &loginClient{user: "alice", password: "p"}, kept: bob,
			referenceKeepsLeafs: true,
		}
	}
	all := map[string]revocation{
		"the user is removed":  changed(accounts("", "")),
		"the password changes": changed(accounts("{user: alice, password: q}", "")),
		"a proxy is required":  changed(accounts("{user: alice, password: p, proxy_required: true}", "")),
		"the connection type is forbidden": changed(
			accounts("{user: alice, password: p, allowed_connection_types: [IN_PROCESS]}", "")),
		"the account is removed": changed("accounts { B { jetstream: true, users: [{user: bob, password: p}] } }"),
		"the token changes": {
			before: "authorization { token: old }", after: "authorization { token: new }",
			revoked: &loginClient{token: "old"}, referenceKeepsLeafs: true,
		},
		"a login becomes necessary": {
			after: "authorization { user: bob, password: p }", revoked: new(loginClient), referenceKeepsLeafs: true,
		},
	}
	moved := changed(accounts("", alice))
	moved.mayReturn = true
	all["the user moves to another account"] = moved

	unpinned := changed(accounts(alice, ""))
	unpinned.unpins = true
	all["the certificate is unpinned"] = unpinned

	signing := []string{"client", "websocket", "leafnodes"}
	key := realm.NewKey(t, nkeys.CreateUser)
	all["the nkey is removed"] = revocation{
		before: accounts("{nkey: "+key.Public+"}", ""), after: accounts("", ""),
		revoked: &loginClient{key: key}, kept: bob, protocols: signing, referenceKeepsLeafs: true,
	}

	proxy, other := realm.NewKey(t, nkeys.CreateServer), realm.NewKey(t, nkeys.CreateServer)
	const trusted = "\nproxies { trusted: [%s] }"
	for name, leafUsers := range map[string]string{"": "", ", with leaf users": alice + ", {user: bob, password: p}"} {
		all["the proxy is removed"+name] = revocation{
			before:  accounts(alice, "") + fmt.Sprintf(trusted, "{key: "+proxy.Public+"}, {key: "+other.Public+"}"),
			after:   accounts(alice, "") + fmt.Sprintf(trusted, "{key: "+other.Public+"}"),
			revoked: &loginClient{user: "alice", password: "p", proxy: proxy},
			kept:    &loginClient{user: "bob", password: "p", proxy: other}, protocols: signing, leafUsers: leafUsers,
		}
		all["the last proxy is removed"+name] = revocation{
			before:  accounts(alice, "") + fmt.Sprintf(trusted, "{key: "+proxy.Public+"}"),
			after:   accounts(alice, "") + fmt.Sprintf(trusted, ""),
			revoked: &loginClient{user: "alice", password: "p", proxy: proxy},
			kept:    bob, protocols: signing, leafUsers: leafUsers, mayReturn: true,
		}
	}
	return all
}

// pushAccount returns an error if the server refuses the account's current JWT.
func pushAccount(t *testing.T, sys *nats.Conn, a *realm.Account) error {
	response := responseTo(t, sys, "$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
	if field(response, "error") != missing {
		return errors.New(encode(response))
	}
	return nil
}

func deleteAccount(t *testing.T, sys *nats.Conn, r *realm.Realm, a *realm.Account) {
	response := responseTo(t, sys, "$SYS.REQ.CLAIMS.DELETE", r.DeletionAt(time.Now().Unix(), a.Public))
	if field(response, "error") != missing {
		t.Fatalf("deleting the account: %s", encode(response))
	}
}

const deletingResolver = "{ type: full, dir: jwt, allow_delete: true }"

func accountWithStreams(r *realm.Realm, name string) *realm.Account {
	a := r.Account(name)
	a.Claims.Limits.DiskStorage = -1
	a.Claims.Limits.MemoryStorage = -1
	return a
}

func bearer(c *jwt.UserClaims) { c.BearerToken = true }

func revocationsByOperator(t *testing.T) map[string]revocation {
	r := realm.New(t)
	other := accountWithStreams(r, "other")
	all := make(map[string]revocation)
	add := func(name string, request func(t *testing.T, sys *nats.Conn, a *realm.Account, user string)) {
		a := accountWithStreams(r, "revoked")
		user := a.UserBy(a.SigningKey(), bearer)
		way := revocation{
			before: r.Config(deletingResolver, r.System, a, other), admin: r.System.User().Option(),
			revoked: &loginClient{jwt: user.JWT}, kept: &loginClient{jwt: other.User(bearer).JWT},
			mayReturn: name == "the connections are kicked",
		}
		if request == nil {
			way.after = way.before + "resolver_pinned_accounts: " + other.Public
			way.referenceKeepsLeafs = true
		} else {
			way.request = func(t *testing.T, sys *nats.Conn) { request(t, sys, a, user.Public) }
		}
		all[name] = way
	}
	push := func(name string, change func(c *jwt.AccountClaims, user string)) {
		add(name, func(t *testing.T, sys *nats.Conn, a *realm.Account, user string) {
			eventually(t, func() error {
				change(a.Claims, user)
				return pushAccount(t, sys, a)
			})
		})
	}
	push("the user is revoked", func(c *jwt.AccountClaims, user string) { c.Revoke(user) })
	push("all users are revoked", func(c *jwt.AccountClaims, _ string) { c.Revoke(jwt.All) })
	push("the signing key is removed", func(c *jwt.AccountClaims, _ string) { clear(c.SigningKeys) })
	push("bearer tokens are forbidden", func(c *jwt.AccountClaims, _ string) { c.Limits.DisallowBearer = true })
	push("the account expires", func(c *jwt.AccountClaims, _ string) { c.Expires = time.Now().Unix() + 2 })
	push("no connections are allowed", func(c *jwt.AccountClaims, _ string) {
		c.Limits.Conn = 0
		c.Limits.LeafNodeConn = 0
	})
	add("the account is no longer pinned", nil)
	add("the account is deleted", func(t *testing.T, sys *nats.Conn, a *realm.Account, _ string) {
		deleteAccount(t, sys, r, a)
	})
	add("the connections are kicked", func(t *testing.T, sys *nats.Conn, a *realm.Account, _ string) {
		listed := responseTo(t, sys, "$SYS.REQ.ACCOUNT."+a.Public+".CONNZ", "")
		connections, _ := field(listed, "data", "connections").([]any)
		for _, c := range connections {
			responseTo(t, sys, "$SYS.REQ.SERVER."+sys.ConnectedServerId()+".KICK",
				fmt.Sprintf(`{"cid":%v}`, field(c, "cid")))
		}
	})
	return all
}

// guardedServer is a server with every listener, and with or without TLS on all of them.
type guardedServer struct {
	*server.Server
	t         *testing.T
	program   string
	addresses map[string]string // by block
	ca        *certstest.Authority
	// certificates has the keys "server", "revoked" and "kept". It is nil without TLS.
	certificates map[string]*certstest.Pair
}

func startGuarded(t *testing.T, program string, way revocation, secure bool) *guardedServer {
	s := &guardedServer{t: t, program: program, addresses: map[string]string{"httpapi": freeport.Addr(t)}}
	for _, block := range listenerBlocks {
		s.addresses[block] = freeport.Addr(t)
	}
	if secure {
		s.ca = certstest.NewAuthority(t, "revocation")
		s.certificates = map[string]*certstest.Pair{
			"server":  s.ca.Issue(t, certstest.Localhost()),
			"revoked": s.ca.Issue(t, certstest.Named("CN=revoked")),
			"kept":    s.ca.Issue(t, certstest.Named("CN=kept")),
		}
	}
	config := s.config(way, way.before, false)
	s.Server = server.Start(t, server.Options{Program: program, Config: config, Listen: "none"})
	return s
}

func (s *guardedServer) config(way revocation, settings string, unpinned bool) string {
	config := "server_name: hub\njetstream { store_dir: store }\n" + settings + "\n"
	for _, block := range listenerBlocks {
		body := fmt.Sprintf("listen: %q\n", s.addresses[block])
		if s.ca != nil {
			pins := fmt.Sprintf("%q", s.certificates["kept"].Pin())
			isFixed := s.program == referenceBinary && block != "client" // nats-server would refuse the reload
			if !unpinned || isFixed {
				pins += fmt.Sprintf(", %q", s.certificates["revoked"].Pin())
			}
			body += fmt.Sprintf("tls { %s, ca_file: %q, timeout: 50, verify: true, pinned_certs: [%s] }\n",
				s.certificates["server"].Fields(), s.ca.File, pins)
		} else if block == "websocket" {
			body += "no_tls: true\n"
		}
		if block == "leafnodes" {
			body += "compression: off\n"
		}
		if block == "leafnodes" && way.leafUsers != "" {
			body += "authorization { users: [" + way.leafUsers + "] }\n"
		}
		if block != "client" {
			body = block + " {\n" + body + "}\n"
		}
		config += body
	}
	if s.program != referenceBinary {
		config += fmt.Sprintf("modules { httpapi { listen: %q } }\n", s.addresses["httpapi"])
	}
	return config
}

// A liveness returns nil while its connection is served.
type liveness func() error

// open logs a client in with the named certificate, and leaves the connection open.
func (s *guardedServer) open(e entrance, c loginClient, certificate string) (liveness, error) {
	if s.ca != nil {
		c.tls = s.ca.Client(s.certificates[certificate])
	}
	if e == httpEntrance {
		return s.openEventStream(c)
	}
	socket, err := net.Dial("tcp", s.addresses[e.port])
	if err != nil {
		return nil, err
	}
	s.t.Cleanup(func() { socket.Close() })
	conn, err := c.logInOn(socket, e.connectionType)
	return func() error {
		socket.SetDeadline(time.Now().Add(server.Patience))
		if e.protocol != "mqtt" {
			_, err := io.WriteString(conn, "PING\r\n")
			return cmp.Or(err, awaitPong(conn))
		}
		const pingRequest = 0xc0
		_, writeErr := conn.Write([]byte{pingRequest, 0})
		_, readErr := io.ReadFull(conn, make([]byte, 2))
		return cmp.Or(writeErr, readErr)
	}, err
}

func (s *guardedServer) openEventStream(c loginClient) (liveness, error) {
	scheme := "http://"
	if c.tls != nil {
		scheme = "https://"
	}
	request, _ := http.NewRequestWithContext(s.t.Context(), "GET", scheme+s.addresses["httpapi"]+"/v1/subscribe/x", nil)
	if secret := c.token + c.jwt; secret != "" {
		request.Header.Set("Authorization", "Bearer "+secret)
	} else if c.user != "" {
		request.SetBasicAuth(c.user, c.password)
	}
	response, err := (&http.Transport{TLSClientConfig: c.tls, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		return nil, err
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer response.Body.Close()
		_, _ = io.Copy(io.Discard, response.Body)
	}()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	return func() error {
		select {
		case <-ended:
			return io.EOF
		default:
			return nil
		}
	}, nil
}

// openAll opens a connection at each entrance to which a revocation applies.
func (s *guardedServer) openAll(way revocation, c *loginClient, certificate string) map[entrance]liveness {
	probes := make(map[entrance]liveness)
	for _, e := range append(slices.Clone(entrances), httpEntrance) {
		applies := way.protocols == nil || slices.Contains(way.protocols, e.protocol)
		if c == nil || !applies || e == httpEntrance && s.program == referenceBinary {
			continue
		}
		eventually(s.t, func() (err error) { // a busy machine may exceed the timeout of the login
			probes[e], err = s.open(e, *c, certificate)
			if err != nil {
				return fmt.Errorf("%s of the %s client: %w", e.connectionType, certificate, err)
			}
			return nil
		})
	}
	return probes
}

func (s *guardedServer) revoke(way revocation) {
	if way.request != nil {
		options := []nats.Option{way.admin}
		if s.ca != nil {
			options = append(options, nats.Secure(s.ca.Client(s.certificates["kept"])))
		}
		way.request(s.t, natsgo.Connect(s.t, "nats://"+s.addresses["client"], options...))
		return
	}
	mustReload(s.t, s.Server, s.config(way, way.after, way.unpins))
}

func mustReload(t *testing.T, s *server.Server, config string) {
	t.Helper()
	if line := s.Reload(config); line.Level != "INF" {
		t.Fatal(line.Text)
	}
}

func TestEachRevocationClosesEachKindOfConnection(t *testing.T) {
	t.Parallel()
	for programName, program := range namedPrograms(t) {
		for transport, secure := range map[string]bool{"plain": false, "TLS": true} {
			for _, ways := range []map[string]revocation{revocationsByReload(t), revocationsByOperator(t)} {
				for name, way := range ways {
					if way.unpins && !secure {
						continue
					}
					t.Run(programName+"/"+name+"/"+transport, func(t *testing.T) {
						t.Parallel()
						startGuarded(t, program, way, secure).check(way)
					})
				}
			}
		}
	}
}

func (s *guardedServer) check(way revocation) {
	revoked, kept := s.openAll(way, way.revoked, "revoked"), s.openAll(way, way.kept, "kept")
	s.revoke(way)
	eventually(s.t, func() error {
		var open []string
		for e, probe := range revoked {
			isExempt := s.program == referenceBinary && way.referenceKeeps(e)
			if !isExempt && probe() == nil {
				open = append(open, e.connectionType)
			}
		}
		if len(open) > 0 {
			return fmt.Errorf("still served: %v", open)
		}
		return nil
	})
	for e, probe := range kept {
		if err := probe(); err != nil {
			s.t.Errorf("%s of the other client: %v", e.connectionType, err)
		}
	}
	if way.mayReturn || s.program == referenceBinary {
		return
	}
	for e := range revoked {
		if probe, err := s.open(e, *way.revoked, "revoked"); err == nil && probe() == nil {
			s.t.Errorf("%s has logged in again", e.connectionType)
		}
	}
}

// The first server revokes the access of the second. A request to a subscriber of the first then finds no responder.
func TestRevocationClosesConnectionsBetweenServers(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "servers")
	own, peer := ca.Issue(t, certstest.Localhost()), ca.Issue(t, certstest.Localhost())
	const (
		route   = `cluster { name: C, listen: "FIRST", TLS, authorization { user: u, password: PASSWORD } }`
		toRoute = `cluster { name: C, listen: "SECOND", TLS, routes: ["nats://u:old@FIRST"] }`
	)
	for name, c := range map[string]struct {
		first, second  string
		newPassword    bool // otherwise the certificate is unpinned
		referenceKeeps bool
	}{
		"the certificate of a route": {first: route, second: toRoute},
		"the password of a route":    {first: route, second: toRoute, newPassword: true},
		"the certificate of a gateway": {
			first:  `gateway { name: A, listen: "FIRST", TLS }`,
			second: `gateway { name: B, listen: "SECOND", TLS, gateways: [{name: A, url: "nats://FIRST"}] }`,
		},
		"the certificate of a hub": {
			first:  `leafnodes { remotes: [{url: "nats://SECOND", TLS}] }`,
			second: `leafnodes { listen: "SECOND", TLS }`, referenceKeeps: true,
		},
	} {
		for programName, program := range namedPrograms(t) {
			if c.referenceKeeps && program == referenceBinary {
				continue
			}
			t.Run(programName+"/"+name, func(t *testing.T) {
				t.Parallel()
				addresses := strings.NewReplacer("FIRST", freeport.Addr(t), "SECOND", freeport.Addr(t))
				config := func(text string, pair *certstest.Pair, password, more string) string {
					block := fmt.Sprintf("tls { %s, ca_file: %q, timeout: 50\n%s }", pair.Fields(), ca.File, more)
					return strings.NewReplacer("TLS", block, "PASSWORD", password).Replace(addresses.Replace(text))
				}
				bothPins := fmt.Sprintf("pinned_certs: [%q, %q]", own.Pin(), peer.Pin())
				second := server.Start(t, server.Options{Program: program, Config: config(c.second, peer, "", "")})
				initial := config(c.first, own, "old", bothPins)
				first := server.Start(t, server.Options{Program: program, Config: initial})
				requester := natsgo.Connect(t, second.URL(""))
				expectBothWays(t, natsgo.Connect(t, first.URL("")), requester)
				next := config(c.first, own, "old", fmt.Sprintf("pinned_certs: [%q]", own.Pin()))
				if c.newPassword {
					next = config(c.first, own, "new", bothPins)
				}
				mustReload(t, first, next)
				eventually(t, func() error {
					if _, err := requester.Request("echo.a", nil, time.Second); !errors.Is(err, nats.ErrNoResponders) {
						return fmt.Errorf("got %v, want no responders", err)
					}
					return nil
				})
			})
		}
	}
}
