package differential

import (
	"fmt"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// keyedCallout is a service whose keys have chosen algorithms. The name of a client says which signature it forges.
type keyedCallout struct {
	issuer, user realm.Key
	curve        realm.Key // zero for plain requests
	audience     string
}

// calloutOutcome is the algorithm of the requests, and who was admitted.
type calloutOutcome struct {
	request                            string
	honest, forgedResponse, forgedUser bool
}

func TestCalloutsWithKeysOfEachAlgorithm(t *testing.T) {
	t.Parallel()
	signing := []nkeys.Alg{nkeys.AlgEd25519, nkeys.AlgMLDSA65}
	for _, mode := range []string{"operator", "accounts"} {
		for _, ofIssuer := range signing {
			for _, ofUser := range signing {
				for _, ofCurve := range []nkeys.Alg{nkeys.AlgUnknown, nkeys.AlgX25519, nkeys.AlgXWingMLDSA44} {
					// The rules of claims: only ML-DSA signs an ML-DSA user, and X-Wing needs such a user.
					isInvalid := ofUser.IsPostQuantum() && !ofIssuer.IsPostQuantum() ||
						ofCurve.IsPostQuantum() && !ofUser.IsPostQuantum()
					if mode == "operator" && isInvalid {
						continue
					}
					t.Run(fmt.Sprint(mode, " ", ofIssuer, ofUser, ofCurve), func(t *testing.T) {
						t.Parallel()
						compareCallouts(t, mode, ofIssuer, ofUser, ofCurve)
					})
				}
			}
		}
	}
}

func compareCallouts(t *testing.T, mode string, ofIssuer, ofUser, ofCurve nkeys.Alg) {
	c := keyedCallout{
		issuer: realm.NewKeyOf(t, nkeys.PrefixByteAccount, ofIssuer),
		user:   realm.NewKeyOf(t, nkeys.PrefixByteUser, ofUser),
	}
	xkey := ""
	if ofCurve != nkeys.AlgUnknown {
		c.curve = realm.NewKeyOf(t, nkeys.PrefixByteCurve, ofCurve)
		xkey = ", xkey: " + c.curve.Full
	}
	c.audience = "APP"
	config := fmt.Sprintf(`accounts { APP { users: [{nkey: %s}] } }
		authorization { timeout: 30, auth_callout { issuer: %s, account: APP, auth_users: [%[1]s] %[3]s } }`,
		c.user.Full, c.issuer.Full, xkey)
	service, client := nats.Nkey(c.user.Full, c.user.SignNonce), nats.UserInfo("a", "p")
	if mode == "operator" {
		r := realm.PostQuantum.New(t)
		a := r.AccountOf("APP", c.issuer)
		a.Claims.EnableExternalAuthorization(c.user.Public)
		a.Claims.Authorization.XKey = c.curve.Full
		config = r.Memory(a) + "authorization { timeout: 30 }"
		service = (&realm.User{Key: c.user, JWT: realm.Encode(t, jwt.NewUserClaims(c.user.Full), c.issuer)}).Option()
		client = a.User().Option()
	}
	got := both(startBoth(t, config), func(s *server.Server) (got calloutOutcome) {
		requests := make(chan string, 3)
		nc := natsgo.Connect(t, s.URL(""), service)
		if _, err := nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) { requests <- c.answer(t, m) }); err != nil {
			t.Fatal(err)
		}
		natsgo.Flush(t, nc)
		admits := func(name string) bool {
			nc, err := nats.Connect(s.URL(""), client, nats.Name(name), nats.Timeout(server.Patience))
			nc.Close()
			got.request = natsgo.Await(t, "a request", requests)
			return err == nil
		}
		got.honest = admits("nothing")
		got.forgedResponse = admits("response")
		got.forgedUser = admits("user")
		return got
	})
	want := calloutOutcome{request: got.reference.request, honest: true}
	if got.trellis != want || got.reference != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// answer responds to a request, and returns the algorithms of the server's keys in it.
func (c keyedCallout) answer(t *testing.T, m *nats.Msg) string {
	data, sender := m.Data, m.Header.Get("Nats-Server-Xkey")
	if sender != "" {
		data, _ = c.curve.Open(data, sender) // decoding fails too
	}
	request, err := jwt.DecodeAuthorizationRequestClaims(string(data))
	if err != nil {
		t.Error(err)
		return ""
	}
	issues := jwt.CreateValidationResults()
	request.Validate(issues)
	if issues.IsBlocking(false) || request.Subject != c.issuer.Public || request.Server.XKey != sender {
		t.Errorf("%v in the request %v", issues.Errors(), request)
	}
	signer := func(of string) realm.Key {
		if request.ConnectOptions.Name == of {
			return impostor(t, c.issuer)
		}
		return c.issuer
	}
	user := jwt.NewUserClaims(request.UserNkey)
	user.Audience = c.audience
	response := jwt.NewAuthorizationResponseClaims(request.UserNkey)
	response.Audience, response.Jwt = request.Server.ID, realm.Encode(t, user, signer("user"))
	data = []byte(realm.Encode(t, response, signer("response")))
	if sender != "" {
		data, _ = c.curve.Seal(data, sender) // the login fails too
	}
	_ = m.Respond(data)
	return fmt.Sprint(nkeys.Algorithm(request.Issuer), nkeys.Algorithm(sender))
}
