//go:build integration

package auth

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// oidcExample is the documented configuration for a local issuer, with more settings of the driver.
func oidcExample(t *testing.T, i *sso.Issuer, more string) string {
	t.Helper()
	local := fmt.Sprintf("%q, ca_file: %q\n%s", i.URL, i.CAFile, more)
	return sso.Example(t, "OpenID Connect", `"https://login.example.com"`, local) + "authorization { timeout: 30 }\n"
}

func withToken(token string) string { return fmt.Sprintf(`"auth_token":%q`, token) }

var (
	operatorClaims = sso.Claims{"groups": []string{"operators"}}
	staffClaims    = sso.Claims{"sub": "jo.doe", "groups": []string{"staff"}, "tenant": "*"}
)

func TestOIDCClaimsGiveAccountAndPermissions(t *testing.T) {
	t.Parallel()
	i, monitor := sso.StartIssuer(t), freeport.Addr(t)
	s := server.Start(t, server.Options{Config: oidcExample(t, i, "") + "http: " + monitor, Args: []string{"-DV"}})
	staff, stranger := i.Token(staffClaims), i.Token(sso.Claims{"groups": "sales"})
	if name, _ := account(t, s, withToken(i.Token(operatorClaims))); name != "OPS" {
		t.Errorf("account %q", name)
	}
	refused(t, s, withToken(stranger))
	refused(t, s, password("any", stranger))
	s.WaitFor(`no rule matches user "alice"`)
	accepted(t, s, password("any", staff))
	c := accepted(t, s, withToken(staff))
	c.Send("SUB _INBOX.user-jo%2Edoe.1 1\r\nPUB orders.%2A.new 0\r\n\r\n")
	c.Sync()
	c.Send("PUB orders.acme.new 0\r\n\r\n")
	c.ExpectErr(`Permissions Violation for Publish to "orders.acme.new"`)
	c.Send("SUB _INBOX.user-jo.doe.1 2\r\n")
	c.ExpectErr(`Permissions Violation for Subscription to "_INBOX.user-jo.doe.1"`)

	response, err := http.Get("http://" + monitor + "/connz?auth=1&state=any")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	connz, _ := io.ReadAll(response.Body)
	if !strings.Contains(string(connz), `"jo.doe"`) {
		t.Errorf("monitoring does not show the user:\n%s", connz)
	}
	s.Stop()
	if shown := string(connz) + s.Stderr(); strings.Contains(shown, "eyJ") {
		t.Errorf("a part of a token is shown:\n%s", shown)
	}
}

func TestOIDCRuleKeepsTheDefaultOfASideThatItLeavesOut(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	for _, permissions := range []string{"", "allow_responses: false", "publish: a"} {
		config := strings.Replace(oidcExample(t, i, ""), "OPS {}", "OPS { default_permissions { subscribe: a } }", 1)
		config = strings.Replace(config, "account: OPS", "account: OPS, permissions { "+permissions+" }", 1)
		c := accepted(t, start(t, config), withToken(i.Token(operatorClaims)))
		c.Send("SUB secret 1\r\n")
		c.ExpectErr(`Permissions Violation for Subscription to "secret"`)
	}
}

func TestOIDCLargeTokensOnEveryListener(t *testing.T) {
	t.Parallel()
	i, ws, mqtt := sso.StartIssuer(t), freeport.Addr(t), freeport.Addr(t)
	config := strings.Replace(oidcExample(t, i, ""), "OPS {}", "OPS { jetstream: enabled }", 1) + fmt.Sprintf(`
		jetstream { store_dir: data }
		websocket { listen: %q, no_tls: true, token_cookie: session, same_origin: true }
		mqtt { listen: %q }`, ws, mqtt)
	s := startProgram(t, config)
	token := i.Token(sso.Claims{"groups": "operators", "padding": strings.Repeat("x", 10000)})
	for name, connect := range map[string]func(token string) error{
		"TCP":       func(token string) error { return tryNATS(s.URL(""), nats.Token(token)) },
		"WebSocket": func(token string) error { return tryNATS("ws://"+ws, nats.Token(token)) },
		"cookie": func(token string) error {
			return tryNATS("ws://"+ws, nats.WebSocketConnectionHeaders(http.Header{"Cookie": {"session=" + token}}))
		},
		"MQTT": func(token string) error { return tryMQTT(mqtt, token) },
	} {
		if err := connect(token); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		err := connect(i.Token(nil))
		if !errors.Is(err, nats.ErrAuthorization) && !errors.Is(err, packets.ErrorRefusedNotAuthorised) {
			t.Errorf("%s without a matching rule: %v", name, err)
		}
	}

	s.Reload(strings.Replace(config, "max_control_line: 16Ki", "", 1))
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(withToken(token)))
	c.ExpectErr("maximum control line exceeded")
	if err := tryMQTT(mqtt, token); err != nil {
		t.Errorf("MQTT with the default max_control_line: %v", err)
	}
}

func tryNATS(url string, credentials nats.Option) error {
	nc, err := nats.Connect(url, credentials, nats.Timeout(server.Patience))
	if err == nil {
		nc.Close()
	}
	return err
}

func tryMQTT(address, password string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.CleanSession = "MQTT", 4, true
	connect.UsernameFlag, connect.Username = true, "any"
	connect.PasswordFlag, connect.Password = true, []byte(password)
	if err := connect.Write(conn); err != nil {
		return err
	}
	reply, err := packets.ReadPacket(conn)
	if err != nil {
		return err
	}
	return packets.ConnErrors[reply.(*packets.ConnackPacket).ReturnCode]
}

func TestOIDCConnectionEndsWithItsToken(t *testing.T) {
	t.Parallel()
	i, clock := sso.StartIssuer(t), virtual.NewClock()
	s := startAt(t, clock, oidcExample(t, i, ""))
	until := func(exp int64) *wire.Conn {
		return accepted(t, s, withToken(i.Token(sso.Claims{"groups": "operators", "exp": exp})))
	}
	c, lasting := until(clock.Now().Add(lifetime).Unix()), until(253402300799)
	outlive(clock, c)
	c.ExpectFatal("User Authentication Expired")
	lasting.Sync()
}

func TestOIDCWithdrawnKeyClosesItsConnections(t *testing.T) {
	t.Parallel()
	i, next := sso.StartIssuer(t), sso.NewKey(t, "next")
	i.Publish(i.Key.Public(), next.Public())
	s := start(t, oidcExample(t, i, `key_cooldown: "1ms", key_refresh: "1ms"`))
	old := accepted(t, s, withToken(i.Token(operatorClaims)))
	current := accepted(t, s, withToken(i.TokenBy(next, operatorClaims)))
	i.Publish(next.Public())
	old.ExpectFatal(notAuthorized)
	current.Sync()
}

func TestOIDCChainServesOthersWhileAnIssuerIsDown(t *testing.T) {
	t.Parallel()
	down, up := sso.StartIssuer(t), sso.StartIssuer(t)
	down.Override(sso.Unavailable)
	entry := func(i *sso.Issuer) string {
		return fmt.Sprintf(`{ driver: oidc, config { issuer: %q, ca_file: %q, audience: trellis, key_cooldown: "1ms"
			rules: [{}] } }`, i.URL, i.CAFile)
	}
	config := fmt.Sprintf(`auth: [%s, %s, { driver: userpass }]
		authorization { timeout: 30, users: [{ user: local, password: secret }] }`, entry(down), entry(up))
	check := server.Launch(t, server.Options{Config: config, Args: []string{"-t"}})
	if code := check.Wait(); code != 0 || down.Requests()+up.Requests() != 0 {
		t.Fatalf("-t: exit code %d, %d requests\n%s", code, down.Requests()+up.Requests(), check.Stderr())
	}
	s := start(t, config)
	s.WaitForAt("WRN", "Cannot fetch the signing keys")
	early := wire.Open(t, s.Addr())
	early.Send(wire.Login(withToken(down.Token(nil))))
	early.ExpectFatal("Authentication Unavailable")
	accepted(t, s, withToken(up.Token(nil)))
	accepted(t, s, password("local", "secret"))
	down.Override(nil)
	s.WaitFor(`Fetched the signing keys authenticator=oidc issuer=` + down.URL)
	accepted(t, s, withToken(down.Token(nil)))
}

func TestOIDCReloadAppliesRulesWhileTheIssuerIsDown(t *testing.T) {
	t.Parallel()
	i := sso.StartIssuer(t)
	config := oidcExample(t, i, "")
	s := start(t, config)
	operator := accepted(t, s, withToken(i.Token(operatorClaims)))
	staff := accepted(t, s, withToken(i.Token(staffClaims)))
	staff.Send("SUB _INBOX.user-jo%2Edoe.1 1\r\n")
	staff.Sync()
	i.Override(sso.Unavailable)
	s.Reload(strings.NewReplacer(`"operators"`, `"admins"`, "_INBOX.", "replies.").Replace(config))
	operator.ExpectFatal(notAuthorized)
	staff.ExpectErr(`Permissions Violation for Subscription to "_INBOX.user-jo%2Edoe.1" (sid "1")`)
	staff.Sync()
}
