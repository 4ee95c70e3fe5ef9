package differential

import (
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// What a listener can ask of a connection.
const (
	plainListener    = ""
	tlsListener      = "verify: false"
	optionalListener = "verify: optional"
	verifyListener   = "verify: true"
	mappingListener  = "verify_and_map: true"
)

// An entrance is a connection type, with the block that has its port and the block that has its protocol.
type entrance struct{ connectionType, port, protocol string }

var (
	listenerBlocks = []string{"leafnodes", "client", "websocket", "mqtt"}
	entrances      = []entrance{
		{"STANDARD", "client", "client"}, {"WEBSOCKET", "websocket", "websocket"},
		{"MQTT", "mqtt", "mqtt"}, {"MQTT_WS", "websocket", "mqtt"},
		{"LEAFNODE", "leafnodes", "leafnodes"}, {"LEAFNODE_WS", "websocket", "leafnodes"},
	}
)

type listedUser struct {
	name, password string
	only           string // its allowed connection type; empty for all
	ofLeafBlock    bool
}

// A listenerSetup is what a seed chooses of a configuration.
type listenerSetup struct {
	modes      map[string]string // by block
	leafUsers  bool              // the leafnodes block has its own
	noAuthUser bool
}

// A loginCase is one client at one entrance.
type loginCase struct {
	listenerSetup
	entrance
	user        listedUser
	certificate string // none, own, stranger or untrusted
	sends       string
}

func (s listenerSetup) maps(block string) bool { return s.modes[block] == mappingListener }

// loginDifferences lists where the verdict may differ from that of nats-server.
var loginDifferences = []struct {
	reason  string
	applies func(c loginCase, admitted bool) bool
}{
	{
		"verify_and_map in the websocket block applies to all NATS connections of that port, so to leaf nodes too",
		func(c loginCase, admitted bool) bool {
			onlyPortMaps := c.connectionType == "LEAFNODE_WS" && c.maps("websocket") && !c.maps("leafnodes")
			sendsPassword := c.sends == "password" || c.sends == "name and password"
			isProven := c.certificate == "own" && (c.user.password == "" || sendsPassword)
			isOtherUser := c.certificate != "own" || c.noAuthUser && c.sends == "nothing"
			return onlyPortMaps && (admitted && isProven || !admitted && isOtherUser)
		},
	},
	{
		"a leaf node's user whom the WebSocket port selects by certificate is not admitted by its name alone",
		func(c loginCase, admitted bool) bool {
			asLeaf := (c.user.only == "LEAFNODE_WS" || c.user.ofLeafBlock) && c.maps("websocket")
			return !admitted && c.user.password == "" && c.sends == "name" && asLeaf
		},
	},
	{
		"where a port maps certificates, a user without a password is admitted by its name alone on no port",
		func(c loginCase, admitted bool) bool {
			isListed := !c.user.ofLeafBlock && slices.ContainsFunc(listenerBlocks, c.maps)
			return !admitted && c.user.password == "" && c.sends == "name" && isListed
		},
	},
	{
		"without TLS there is no certificate to map, so users log in as they do on the WebSocket port itself",
		func(c loginCase, admitted bool) bool {
			hasPassword := c.user.password != "" && c.sends == "name and password" && !c.user.ofLeafBlock
			isDefault := c.noAuthUser && c.sends == "nothing"
			return admitted && c.maps(c.protocol) && c.modes[c.port] == plainListener && (hasPassword || isDefault)
		},
	},
}

// loginFixture has the users, and a certificate for each.
type loginFixture struct {
	ca           *certstest.Authority
	certificates map[string]*certstest.Pair // by user name, or "server" or "stranger"
	untrusted    map[string]*certstest.Pair
	users        []listedUser
	key          nkeys.KeyPair
}

func newLoginFixture(t *testing.T) *loginFixture {
	f := &loginFixture{ca: certstest.NewAuthority(t, "logins"), untrusted: map[string]*certstest.Pair{}}
	f.key, _ = nkeys.CreateUser()
	f.certificates = map[string]*certstest.Pair{
		"server":   f.ca.Issue(t, certstest.Localhost()),
		"stranger": f.ca.Issue(t, certstest.Named("CN=stranger")),
	}
	for _, password := range []string{"", "secret"} {
		f.users = append(f.users, listedUser{name: "CN=any" + password, password: password},
			listedUser{name: "CN=leaf" + password, password: password, ofLeafBlock: true})
		for _, e := range entrances {
			name := "CN=" + e.connectionType + password
			f.users = append(f.users, listedUser{name: name, password: password, only: e.connectionType})
		}
	}
	impostor := certstest.NewAuthority(t, "logins")
	for _, u := range f.users {
		f.certificates[u.name] = f.ca.Issue(t, certstest.Named(u.name))
		f.untrusted[u.name] = impostor.Issue(t, certstest.Named(u.name))
	}
	return f
}

func (f *loginFixture) userList(ofLeafBlock bool) string {
	var b strings.Builder
	for _, u := range f.users {
		if u.ofLeafBlock != ofLeafBlock {
			continue
		}
		fmt.Fprintf(&b, "{ user: %q", u.name)
		if u.password != "" {
			fmt.Fprintf(&b, ", password: %q", u.password)
		}
		if u.only != "" {
			fmt.Fprintf(&b, ", allowed_connection_types: [%q]", u.only)
		}
		b.WriteString(" }\n")
	}
	return b.String()
}

// start runs a server, and returns its addresses by block.
func (f *loginFixture) start(t *testing.T, program string, s listenerSetup) map[string]string {
	addresses := map[string]string{"httpapi": freeport.Addr(t), "console": freeport.Addr(t)}
	public, _ := f.key.PublicKey()
	config := "server_name: hub\njetstream { store_dir: store }\n" + fmt.Sprintf(
		"authorization { timeout: 50, users: [\n%s{ nkey: %s }, { user: guest, password: unknown }] }\n",
		f.userList(false), public)
	if s.noAuthUser {
		config += "no_auth_user: guest\n"
	}
	for _, block := range listenerBlocks {
		addresses[block] = freeport.Addr(t)
		body := fmt.Sprintf("listen: %q\n", addresses[block])
		if mode := s.modes[block]; mode != plainListener {
			files := f.certificates["server"].Fields()
			body += fmt.Sprintf("tls { %s, ca_file: %q, timeout: 50, %s }\n", files, f.ca.File, mode)
		} else if block == "websocket" {
			body += "no_tls: true\n"
		}
		login := "timeout: 50"
		switch block {
		case "client":
			config += body
			continue
		case "websocket":
			body += "handshake_timeout: 50\n"
		case "leafnodes":
			body += "compression: off\n"
			if s.leafUsers {
				login += ", users: [\n" + f.userList(true) + "]"
			}
		}
		config += fmt.Sprintf("%s {\n%sauthorization { %s }\n}\n", block, body, login)
	}
	if program != referenceBinary {
		config += fmt.Sprintf("modules { httpapi { listen: %q } }\nconsole { login: true, listen: %q }\n",
			addresses["httpapi"], addresses["console"])
	}
	server.Start(t, server.Options{Program: program, Config: config, Listen: "none"})
	return addresses
}

func (f *loginFixture) client(c loginCase) loginClient {
	client := map[string]loginClient{
		"name":              {user: c.user.name},
		"password":          {password: "secret"},
		"name and password": {user: c.user.name, password: "secret"},
		"wrong password":    {user: c.user.name, password: "wrong"},
		"nkey":              {key: f.key},
	}[c.sends]
	if c.modes[c.port] != plainListener {
		client.tls = f.ca.Client(map[string]*certstest.Pair{
			"own":       f.certificates[c.user.name],
			"stranger":  f.certificates["stranger"],
			"untrusted": f.untrusted[c.user.name],
		}[c.certificate])
		client.tls.CurvePreferences = []tls.CurveID{tls.X25519} // the cheapest
	}
	return client
}

// cases returns the logins of each user where it is allowed, by name alone and with all that it has, and a random
// sample of all other combinations.
func (f *loginFixture) cases(r *rand.Rand, s listenerSetup) []loginCase {
	var fixed, others []loginCase
	sent := []string{"nothing", "name", "password", "name and password", "wrong password", "nkey"}
	for _, e := range entrances {
		for _, u := range f.users {
			inList := u.ofLeafBlock == (s.leafUsers && e.protocol == "leafnodes")
			allowed := inList && (u.only == "" || u.only == e.connectionType)
			for _, certificate := range []string{"none", "own", "stranger", "untrusted"} {
				for _, sends := range sent {
					c := loginCase{s, e, u, certificate, sends}
					isRight := sends == "name and password" && u.password != "" || sends == "name" && u.password == ""
					switch {
					case e.protocol == "mqtt" && (sends == "password" || sends == "nkey"): // MQTT 3.1.1 has neither
					case allowed && isRight && (certificate == "own" || certificate == "none"):
						fixed = append(fixed, c)
					case allowed || r.IntN(8) == 0:
						others = append(others, c)
					}
				}
			}
		}
	}
	r.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
	return append(fixed, others[:testsize.Pick(60, len(others))]...)
}

// newListenerSetup lets consecutive seeds take turns at the block that maps certificates, and at the one where
// they are optional.
func newListenerSetup(r *rand.Rand, seed uint64) listenerSetup {
	blocks := uint64(len(listenerBlocks))
	s := listenerSetup{modes: map[string]string{}, leafUsers: seed/blocks%2 == 1, noAuthUser: r.IntN(4) == 0}
	modes := []string{plainListener, plainListener, tlsListener, optionalListener, verifyListener, mappingListener}
	for _, block := range listenerBlocks {
		s.modes[block] = modes[r.IntN(len(modes))]
	}
	s.modes[listenerBlocks[seed%blocks]] = mappingListener
	if !s.leafUsers {
		s.modes[listenerBlocks[(seed+1)%blocks]] = optionalListener
	}
	return s
}

func TestEachListenerAsksForACredential(t *testing.T) {
	t.Parallel()
	f := newLoginFixture(t)
	for seed := *firstSeed; seed < *firstSeed+max(1, *seeds*2/3); seed++ {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 0))
			s := newListenerSetup(r, seed)
			t.Logf("%+v", s)
			servers := pair[map[string]string]{f.start(t, server.Binary(t), s), f.start(t, referenceBinary, s)}
			var entered []string
			for _, c := range f.cases(r, s) {
				admitted := f.compare(t, c, servers)
				if admitted {
					entered = append(entered, c.port)
				}
				if c.port == "client" && c.sends != "nkey" {
					f.checkHTTP(t, c, servers.trellis, admitted)
				}
			}
			for _, block := range listenerBlocks {
				if !slices.Contains(entered, block) {
					t.Errorf("the %s port has admitted nobody", block)
				}
			}
		})
	}
}

func (c loginCase) String() string {
	return fmt.Sprintf("%s as %s with certificate %s, sending %s",
		c.connectionType, c.user.name, c.certificate, c.sends)
}

// compare tries a login on both servers, and reports whether Trellis has admitted it.
func (f *loginFixture) compare(t *testing.T, c loginCase, servers pair[map[string]string]) bool {
	refusals := both(servers, func(addresses map[string]string) error {
		err := f.client(c).logIn(c.connectionType, addresses[c.port])
		if errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("%v: no verdict: %v", c, err)
		}
		return err
	})
	admitted := refusals.trellis == nil
	if admitted == (refusals.reference == nil) {
		return admitted
	}
	for _, d := range loginDifferences {
		if d.applies(c, admitted) {
			t.Logf("listed difference: %v: %s", c, d.reason)
			return admitted
		}
	}
	t.Errorf("%v: refusal of Trellis: %v, of nats-server: %v", c, refusals.trellis, refusals.reference)
	return admitted
}

// checkHTTP checks that the HTTP API and the console admit no login that the client port refuses.
func (f *loginFixture) checkHTTP(t *testing.T, c loginCase, addresses map[string]string, admitted bool) {
	client := f.client(c)
	status, err := client.post(addresses["httpapi"], "/v1/publish/x")
	published := status == http.StatusAccepted
	if published && !admitted || !published && admitted && c.user.only == "" {
		t.Errorf("%v: the client port admits it: %v, but the HTTP API answers %d, %v", c, admitted, status, err)
	}
	if c.certificate != "none" { // the console takes none
		return
	}
	client.tls = nil
	status, err = client.post(addresses["console"], "/console/api/login")
	refusals := []int{http.StatusUnauthorized, http.StatusForbidden, http.StatusTooManyRequests}
	if !slices.Contains(refusals, status) && (status != http.StatusOK || !admitted) {
		t.Errorf("%v: the client port admits it: %v, but the console answers %d, %v", c, admitted, status, err)
	}
}
