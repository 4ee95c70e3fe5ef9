package differential

import (
	"bufio"
	"fmt"
	"net"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// calloutSetting is a server whose auth callout admits everybody as the user "issued", with a tag.
type calloutSetting struct {
	config, account string
	issuer          realm.Key
	audience        string
	sys, service    nats.Option
	bearer          string // a user JWT with a name and a tag
}

func newCalloutSettings(t *testing.T) map[string]calloutSetting {
	r := realm.New(t)
	a := r.Account("APP")
	a.Claims.Limits.MemoryStorage, a.Claims.Limits.DiskStorage = -1, -1
	service := a.User()
	a.Claims.EnableExternalAuthorization(service.Public)
	bearer := a.User(func(u *jwt.UserClaims) {
		u.Name, u.BearerToken = "presented", true
		u.Tags.Add("from:client")
	}).JWT
	issuer := realm.NewKey(t, nkeys.CreateAccount)
	return map[string]calloutSetting{
		"operator": {
			config: r.Memory(a), account: a.Public, issuer: a.Key, bearer: bearer,
			sys: r.System.User().Option(), service: service.Option(),
		},
		"accounts": {
			config: fmt.Sprintf(`system_account: SYS
				accounts {
				  SYS { users: [{user: sys, password: p}] }
				  APP { users: [{user: service, password: p}], jetstream: enabled }
				}
				authorization { timeout: 30, auth_callout { issuer: %s, account: APP, auth_users: [service, sys] } }
				`, issuer.Public),
			account: "APP", issuer: issuer, audience: "APP", bearer: bearer,
			sys: nats.UserInfo("sys", "p"), service: nats.UserInfo("service", "p"),
		},
	}
}

// calloutServer is a running calloutSetting.
type calloutServer struct {
	*server.Server
	mqtt     string
	requests chan *jwt.AuthorizationRequestClaims
	connects *nats.Subscription
}

func (c calloutSetting) start(t *testing.T, program string) *calloutServer {
	s := &calloutServer{mqtt: freeport.Addr(t), requests: make(chan *jwt.AuthorizationRequestClaims, 1)}
	s.Server = server.Start(t, server.Options{Program: program, Config: c.config + fmt.Sprintf(
		"server_name: one, jetstream { store_dir: data }, mqtt { listen: %q }", s.mqtt)})
	s.WaitFor("Server is ready")
	service := natsgo.Connect(t, s.URL(""), c.service)
	_, err := service.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		request, err := jwt.DecodeAuthorizationRequestClaims(string(m.Data))
		if err != nil {
			t.Error(err)
			return
		}
		s.requests <- request
		user := jwt.NewUserClaims(request.UserNkey)
		user.Name, user.Audience = "issued", c.audience
		user.Tags.Add("from:service")
		response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
		response.Audience, response.Jwt = request.Server.ID, realm.Encode(t, user, c.issuer)
		_ = m.Respond([]byte(realm.Encode(t, response, c.issuer)))
	})
	if err != nil {
		t.Fatal(err)
	}
	natsgo.Flush(t, service)
	sys := natsgo.Connect(t, s.URL(""), c.sys)
	s.connects = natsgo.Subscribe(t, sys, "$SYS.ACCOUNT."+c.account+".CONNECT")
	natsgo.Flush(t, sys)
	return s
}

// lastLogin returns the request that the service got, and the client in the CONNECT event.
func (s *calloutServer) lastLogin(t *testing.T) fieldSet {
	t.Helper()
	request := natsgo.Await(t, "a request", s.requests)
	fields := make(fieldSet)
	fields.add("connect_opts", decode([]byte(encode(request.ConnectOptions))))
	fields.add("client_info", decode([]byte(encode(request.ClientInformation))))
	for {
		event, err := s.connects.NextMsg(server.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if client := field(decode(event.Data), "client"); field(client, "user") == "issued" {
			fields.add("event", client)
			return fields
		}
	}
}

func (s *calloutServer) connectMQTT(t *testing.T, id, password string) {
	t.Helper()
	const cleanWithUserAndPassword = 0xc2
	conn, err := net.Dial("tcp", s.mqtt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c := &mqttClient{t: t, name: id, conn: conn.(*net.TCPConn), in: bufio.NewReader(conn)}
	c.send(mqttConnect<<4, mqttString("MQTT"), []byte{4, cleanWithUserAndPassword, 0, 0},
		mqttString(id), mqttString("device"), mqttString(password))
	if ack := c.await(mqttConnAck); ack[1] != 0 {
		t.Fatalf("CONNACK %v", ack)
	}
}

func TestCalloutsSeeAndIssueTheSame(t *testing.T) {
	t.Parallel()
	for name, c := range newCalloutSettings(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := both(bothPrograms(t), func(program string) *calloutServer { return c.start(t, program) })
			compare := func(way string, logIn func(*calloutServer) fieldSet) {
				if err := compareFields("callout "+name+" "+way, both(servers, logIn)); err != nil {
					t.Error(err)
				}
			}
			overNATS := func(login nats.Option) func(*calloutServer) fieldSet {
				return func(s *calloutServer) fieldSet {
					nc := natsgo.Connect(t, s.URL(""), login)
					fields := s.lastLogin(t)
					fields.add("user_info", field(responseTo(t, nc, "$SYS.REQ.USER.INFO", ""), "data"))
					return fields
				}
			}
			overMQTT := func(id, password string) func(*calloutServer) fieldSet {
				return func(s *calloutServer) fieldSet {
					s.connectMQTT(t, id, password)
					return s.lastLogin(t)
				}
			}
			compare("NATS with a JWT", overNATS(nats.UserJWT(
				func() (string, error) { return c.bearer, nil }, func([]byte) ([]byte, error) { return nil, nil })))
			compare("MQTT with a JWT", overMQTT("first", c.bearer))
			if name == "accounts" {
				compare("NATS with a JWT as its password", overNATS(nats.UserInfo("app", c.bearer)))
				compare("MQTT with a password", overMQTT("second", "eyJ.no.jwt"))
			}
		})
	}
}
