//go:build integration

package requests

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/realm"
)

// In these claims, a word in capitals stands for a public key or a token.
const (
	permissions = `"pub":{"allow":[">"],"deny":["no"]},"sub":{"allow":[">"],"deny":["no q"]},"resp":{"max":2,"ttl":9}`
	userLimits  = `"subs":-1,"data":-1,"payload":-1`

	accountClaims = `{"iss":"OPERATOR","sub":"ACCOUNT","iat":4000000000,"jti":"id","nats":{"type":"account","version":2,
		"limits":{` + userLimits + `,"imports":9,"exports":9,"wildcards":false,"conn":-1,"leaf":-1,
			"mem_storage":-1,"disk_storage":-1,"streams":-1,"consumer":-1},
		"imports":[{"type":"service","account":"APP","subject":"ask.*","local_subject":"a.$1","token":"TOKEN"}],
		"exports":[{"type":"service","subject":"e","token_req":true,"service_latency":{"sampling":50,"results":"l"}}],
		"signing_keys":[{"kind":"user_scope","key":"SIGNER","role":"r",
			"template":{` + userLimits + `,"pub":{"allow":["{{name()}}.>","a.*"]}}}],
		"mappings":{"m.*":[{"subject":"a.{{wildcard(1)}}","weight":100}]},"trace":{"dest":"t","sampling":50},
		"default_permissions":{` + permissions + `}}}`
	activationClaims = `{"iss":"APP","sub":"ACCOUNT",
		"nats":{"type":"activation","version":2,"subject":"ask.*","kind":"service"}}`
	userClaims = `{"iss":"APP","sub":"USER","nats":{"type":"user","version":2,` + permissions + "," + userLimits + `,
		"src":["0.0.0.0/0"],"times_location":"UTC","allowed_connection_types":["STANDARD"],
		"times":[{"start":"00:00:00","end":"13:00:00"},{"start":"12:00:00","end":"01:00:00"}]}}`
	calloutClaims = `{"iss":"ACCOUNT","sub":"USER","aud":"SERVER",
		"nats":{"type":"authorization_response","version":2,"jwt":"TOKEN"}}`
	deleteClaims = `{"iss":"OPERATOR","sub":"OPERATOR","iat":4000000000,"nats":{"version":2,"accounts":["ACCOUNT"]}}`
)

type operator struct {
	*realm.Realm
	app *realm.Account
}

func startWithOperator(s *site) {
	r := realm.New(s.t)
	app := r.Account("APP")
	app.Claims.Limits.JetStreamLimits = jwt.JetStreamLimits{DiskStorage: -1, Streams: -1, Consumer: -1}
	app.Claims.Exports.Add(&jwt.Export{Type: jwt.Service, Subject: "ask.*", TokenReq: true})
	s.operator = &operator{r, app}
	s.appLogin = app.User().Option()
	s.sysLogin = r.System.User().Option()
	s.start(r.Config(`{ type: full, dir: "DIR/jwt", allow_delete: true }`, r.System, app))
}

func claimKinds() []kind {
	return []kind{
		{
			name: "account", valid: accountClaims, fields: fieldsOf[jwt.AccountClaims](),
			send: func(s *site, body string) error { return updateAccount(s, body, activationClaims) },
		},
		{
			name: "activation", valid: activationClaims, fields: fieldsOf[jwt.ActivationClaims](),
			send: func(s *site, body string) error { return updateAccount(s, accountClaims, body) },
		},
		{name: "user", valid: userClaims, fields: fieldsOf[jwt.UserClaims](), send: logInWithClaims},
		{
			name: "account as user", valid: accountClaims, refusal: "Authorization", // anybody can send this
			send: logInWithClaims,
		},
		{name: "callout", valid: calloutClaims, fields: fieldsOf[jwt.AuthorizationResponseClaims](), send: callOut},
		{name: "delete", valid: deleteClaims, fields: fieldsOf[jwt.GenericClaims](), send: deleteAccount},
	}
}

// sign makes a JWT of any text, after replacing words with values.
func (o *operator) sign(by realm.Key, claims string, wordsAndValues ...string) string {
	pairs := append([]string{"OPERATOR", o.Signing.Public, "APP", o.app.Public}, wordsAndValues...)
	claims = strings.NewReplacer(pairs...).Replace(claims)
	part := base64.RawURLEncoding.EncodeToString
	signed := part([]byte(`{"typ":"JWT","alg":"ed25519-nkey"}`)) + "." + part([]byte(claims))
	return signed + "." + part(must(by.Sign([]byte(signed))))
}

func (s *site) push(token string) error {
	return errorIn(s.request(s.sys, "$SYS.REQ.CLAIMS.UPDATE", token))
}

// updateAccount replaces the claims of an account that has a client.
func updateAccount(s *site, claims, activation string) error {
	o := s.operator
	a := o.Account("A")
	user := a.User().Option()
	s.require(s.push(a.JWT()))
	_, err := s.connect(user)
	s.require(err)
	signer := a.SigningKey()
	token := o.sign(o.app.Key, activation, "ACCOUNT", a.Public)
	err = s.push(o.sign(o.Signing, claims, "ACCOUNT", a.Public, "SIGNER", signer.Public, "TOKEN", token))
	if err != nil {
		return err
	}
	scoped := a.UserBy(signer, func(c *jwt.UserClaims) {
		c.Name = "ann"
		c.SetScoped(true)
	})
	return errors.Join(s.logIn(user), s.logIn(scoped.Option()),
		errorIn(s.request(s.sys, s.withID("$SYS.REQ.SERVER.<id>.ACCOUNTZ"), fmt.Sprintf(`{"account":%q}`, a.Public))))
}

// logIn connects, and tries what the user's and the account's settings apply to.
func (s *site) logIn(login nats.Option) error {
	began := time.Now()
	nc, err := s.connect(login)
	if time.Since(began) >= patience {
		s.t.Fatalf("no response to a login: %v", err)
	}
	if err != nil {
		return err
	}
	// The settings may refuse each of these, and close the connection.
	_, _ = nc.SubscribeSync(">")
	for _, subject := range []string{"m.1", "a.1", "e", "$JS.API.INFO", "$SYS.REQ.USER.INFO"} {
		_ = nc.PublishRequest(subject, "reply", nil)
	}
	time.Sleep(moment)
	return errorIn(s.request(s.sys, s.withID("$SYS.REQ.SERVER.<id>.CONNZ"), `{"auth":true}`))
}

func logInWithClaims(s *site, claims string) error {
	o := s.operator
	user := o.app.User()
	return s.logIn(user.Showing(o.sign(o.app.Key, claims, "USER", user.Public)).Option())
}

// callOut responds to the auth callout of a new account.
func callOut(s *site, claims string) error {
	a := s.operator.Account("A")
	service := a.User()
	a.Claims.Authorization.AuthUsers.Add(service.Public)
	s.require(s.push(a.JWT()))
	nc, err := s.connect(service.Option())
	s.require(err)
	_, err = nc.Subscribe("$SYS.REQ.USER.AUTH", func(m *nats.Msg) {
		asked := must(jwt.DecodeAuthorizationRequestClaims(string(m.Data)))
		token := must(jwt.NewUserClaims(asked.UserNkey).Encode(a.Key))
		_ = m.Respond([]byte(s.operator.sign(a.Key, claims,
			"ACCOUNT", a.Public, "USER", asked.UserNkey, "SERVER", asked.Server.ID, "TOKEN", token)))
	})
	s.require(errors.Join(err, nc.Flush()))
	return s.logIn(a.User().Option())
}

func deleteAccount(s *site, claims string) error {
	o := s.operator
	a := o.Account("A")
	s.require(s.push(a.JWT()))
	return errorIn(s.request(s.sys, "$SYS.REQ.CLAIMS.DELETE", o.sign(o.Signing, claims, "ACCOUNT", a.Public)))
}
