//go:build integration

package auth

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/wire"
)

// enter logs a user in and returns the ready connection.
func enter(t *testing.T, s *server.Server, u *realm.User) *wire.Conn {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(u.Members(c)))
	c.Sync()
	return c
}

// shutOut expects a user not to be let in.
func shutOut(t *testing.T, s *server.Server, u *realm.User) {
	t.Helper()
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(u.Members(c)))
	c.ExpectFatal(notAuthorized)
}

// denied expects a publish to be refused, and allowed one to pass.
func denied(c *wire.Conn, subject string) {
	c.Send(wire.Pub(subject, "x"))
	c.Expect(wire.Err(fmt.Sprintf("Permissions Violation for Publish to %q", subject)))
}

func allowed(c *wire.Conn, subject string) {
	c.Send(wire.Pub(subject, "x"))
	c.Sync()
}

func bearer(u *jwt.UserClaims) { u.BearerToken = true }

// with changes the claims of a user.
func with(change func(*jwt.UserClaims)) func(*jwt.UserClaims) { return change }

func TestUserJWT(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	a.Claims.Tags.Add("region:eu")
	signing, unbound := a.SigningKey(), a.SigningKey()
	config := r.Memory(a)
	s := start(t, config)
	noon := time.Now()
	clock := func(d time.Duration) string { return noon.Add(d).UTC().Format(time.TimeOnly) }
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #33 user JWT needs a valid signature", func(t *testing.T) {
			u, other := a.User(), a.User()
			enter(t, s, u)
			enter(t, s, a.UserBy(signing))
			refused(t, s, fmt.Sprintf(`"jwt":%q`, u.JWT))
			refused(t, s, fmt.Sprintf(`"jwt":%q,"sig":"AAAA"`, u.JWT))
			shutOut(t, s, other.Showing(u.JWT))
			refused(t, s)
			refused(t, s, `"user":"joe","pass":"s"`)
			for _, wrong := range []string{u.JWT[:len(u.JWT)/2], u.JWT[:len(u.JWT)-6] + "AAAAAA", "eyJ", strings.Repeat("eyJ", 500), a.JWT()} {
				shutOut(t, s, u.Showing(wrong))
			}
		}},
		{"spec 03 #34 bearer JWT needs no signature", func(t *testing.T) {
			accepted(t, s, fmt.Sprintf(`"jwt":%q`, a.User(bearer).JWT))
		}},
		{"spec 03 #35 expired and future JWTs are rejected", func(t *testing.T) {
			shutOut(t, s, a.User(with(func(u *jwt.UserClaims) { u.Expires = noon.Add(-time.Minute).Unix() })))
			shutOut(t, s, a.User(with(func(u *jwt.UserClaims) { u.NotBefore = noon.Add(time.Hour).Unix() })))
		}},
		{"spec 03 #36 JWT expiry closes the connection", func(t *testing.T) {
			t.Parallel()
			timer := virtual.NewClock()
			end := timer.Now().Add(lifetime).Unix()
			c := enter(t, startAt(t, timer, config), a.User(with(func(u *jwt.UserClaims) { u.Expires = end })))
			outlive(timer, c)
			c.ExpectFatal("User Authentication Expired")
		}},
		{"spec 03 #37 source networks are enforced", func(t *testing.T) {
			shutOut(t, s, a.User(with(func(u *jwt.UserClaims) { u.Src.Add("10.0.0.0/8", "192.168.1.1/32") })))
			enter(t, s, a.User(with(func(u *jwt.UserClaims) { u.Src.Add("10.0.0.0/8", "127.0.0.0/8") })))
		}},
		{"spec 03 #38 time ranges are enforced", func(t *testing.T) {
			t.Parallel()
			hours := func(where string, start, end string) func(*jwt.UserClaims) {
				return func(u *jwt.UserClaims) {
					u.Locale, u.Times = where, []jwt.TimeRange{{Start: start, End: end}}
				}
			}
			// Twelve hours around now span midnight in one of these halves of the day.
			enter(t, s, a.User(hours("UTC", clock(-6*time.Hour), clock(6*time.Hour))))
			enter(t, s, a.User(hours("UTC", clock(-11*time.Hour), clock(11*time.Hour))))
			shutOut(t, s, a.User(hours("UTC", clock(time.Hour), clock(13*time.Hour))))
			shutOut(t, s, a.User(hours("Asia/Tokyo", clock(-time.Hour), clock(time.Hour)))) // nine hours off
			timer := virtual.NewClock()
			end := timer.Now().Add(lifetime).UTC().Format(time.TimeOnly)
			c := enter(t, startAt(t, timer, config), a.User(hours("UTC", clock(-time.Hour), end)))
			outlive(timer, c)
			c.ExpectFatal("User Authentication Expired")
		}},
		{"spec 03 #39 unknown connection types are ignored", func(t *testing.T) {
			enter(t, s, a.User(with(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("TELEX", "STANDARD") })))
			shutOut(t, s, a.User(with(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("TELEX") })))
			shutOut(t, s, a.User(with(func(u *jwt.UserClaims) { u.AllowedConnectionTypes.Add("TELEX", "WEBSOCKET") })))
		}},
		{"spec 03 #40 signing keys need issuer_account", func(t *testing.T) {
			shutOut(t, s, a.UserBy(unbound, with(func(u *jwt.UserClaims) { u.IssuerAccount = "" })))
			shutOut(t, s, a.UserBy(realm.NewKey(t, nkeys.CreateAccount)))
		}},
	} {
		t.Run(line.name, line.test)
	}
}

func TestScopedSigningKeys(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("shop")
	a.Claims.Tags.Add("region:eu", "region:us")
	scoped := func(change func(*jwt.UserPermissionLimits)) realm.Key {
		key := realm.NewKey(t, nkeys.CreateAccount)
		scope := jwt.NewUserScope()
		scope.Key = key.Public
		change(&scope.Template)
		a.Claims.SigningKeys.AddScopedSigner(scope)
		return key
	}
	publishing := func(allow ...string) realm.Key {
		return scoped(func(p *jwt.UserPermissionLimits) { p.Pub.Allow.Add(allow...) })
	}
	plain := scoped(func(p *jwt.UserPermissionLimits) {
		p.Pub.Allow.Add("a")
		p.Payload, p.Subs = 10, 1
	})
	templates := publishing("n.{{name()}}", "s.{{ subject() }}", "an.{{account-name()}}", "as.{{account-subject()}}", "t.{{tag(team)}}.{{account-tag(region)}}")
	missing := publishing("a", "b.{{tag(nothing)}}", "c.{{name()}}")
	denying := scoped(func(p *jwt.UserPermissionLimits) { p.Pub.Deny.Add("b.{{tag(nothing)}}") })
	nothing := publishing("b.{{tag(nothing)}}")
	unknown := publishing("b.{{color()}}")
	many := publishing("m.{{tag(t)}}.{{tag(u)}}")
	s := start(t, r.Memory(a))
	empty := func(changes ...func(*jwt.UserClaims)) []func(*jwt.UserClaims) {
		return append([]func(*jwt.UserClaims){func(u *jwt.UserClaims) { u.SetScoped(true); u.Name = "bob" }}, changes...)
	}
	tags := func(tags ...string) func(*jwt.UserClaims) {
		return func(u *jwt.UserClaims) { u.Tags.Add(tags...) }
	}
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #41 scoped signer applies its template", func(t *testing.T) {
			shutOut(t, s, a.UserBy(plain, func(u *jwt.UserClaims) { u.Pub.Allow.Add("a") }))
			shutOut(t, s, a.UserBy(plain)) // limits of its own: the library writes -1
			c := enter(t, s, a.UserBy(plain, empty()...))
			denied(c, "b")
			c.Send("SUB a 1\r\nSUB b 2\r\n")
			c.Expect(wire.Err("maximum subscriptions exceeded"))
			c.Send(wire.Pub("a", strings.Repeat("x", 11)))
			c.ExpectFatal("Maximum Payload Violation")
		}},
		{"spec 03 #42 permission templates expand", func(t *testing.T) {
			u := a.UserBy(templates, empty(tags("team:x", "team:y", "color:red"))...)
			c := enter(t, s, u)
			for _, subject := range []string{
				"n.bob", "s." + u.Public, "an.shop", "as." + a.Public, "t.x.eu", "t.x.us", "t.y.eu", "t.y.us",
			} {
				allowed(c, subject)
			}
			for _, subject := range []string{"n.x", "s.x", "an.x", "as.x", "t.red.eu", "t.eu.x"} {
				denied(c, subject)
			}
		}},
		{"spec 03 #43 missing tag in a template", func(t *testing.T) {
			c := enter(t, s, a.UserBy(missing, empty(func(u *jwt.UserClaims) { u.Name = "no subject" })...))
			allowed(c, "a")
			denied(c, "c.no")
			shutOut(t, s, a.UserBy(denying, empty()...))
			shutOut(t, s, a.UserBy(unknown, empty()...))
		}},
		{"spec 03 #44 empty allow list denies everything", func(t *testing.T) {
			denied(enter(t, s, a.UserBy(nothing, empty()...)), "b")
		}},
		{"spec 03 #45 template expansion is limited", func(t *testing.T) {
			// 65 values squared are more than 4096, 64 are not.
			of := func(n int) func(*jwt.UserClaims) {
				var all []string
				for i := range n {
					all = append(all, fmt.Sprintf("t:%d", i), fmt.Sprintf("u:%d", i))
				}
				return tags(all...)
			}
			allowed(enter(t, s, a.UserBy(many, empty(of(64))...)), "m.0.63")
			shutOut(t, s, a.UserBy(many, empty(of(65))...))
		}},
	} {
		t.Run(line.name, line.test)
	}
}

func TestAccountsOfUsers(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #46 only pinned accounts are accepted", func(t *testing.T) {
			r := realm.New(t)
			a, b := r.Account("A"), r.Account("B")
			s := start(t, r.Memory(a, b)+"resolver_pinned_accounts: "+a.Public+"\n")
			enter(t, s, a.User())
			enter(t, s, r.System.User())
			shutOut(t, s, b.User())
		}},
		{"spec 03 #48 lowest of user and account and server limit applies", func(t *testing.T) {
			r := realm.New(t)
			a := r.Account("A")
			a.Claims.Limits.Payload, a.Claims.Limits.Subs = 20, 2
			s := start(t, r.Memory(a)+"max_payload: 30\n")
			most := func(payload, subs int64) *realm.User {
				return a.User(func(u *jwt.UserClaims) { u.Limits.Payload, u.Limits.Subs = payload, subs })
			}
			for _, c := range []struct {
				user          *realm.User
				payload, subs int
			}{{most(-1, -1), 20, 2}, {most(10, 1), 10, 1}, {most(25, 3), 20, 2}} {
				conn := enter(t, s, c.user)
				for i := range c.subs {
					conn.Send(fmt.Sprintf("SUB a %d\r\n", i))
				}
				conn.Sync()
				conn.Send("SUB a last\r\n")
				conn.Expect(wire.Err("maximum subscriptions exceeded"))
				conn.Send(wire.Pub("b", strings.Repeat("x", c.payload)))
				conn.Sync()
				conn.Send(wire.Pub("b", strings.Repeat("x", c.payload+1)))
				conn.ExpectFatal("Maximum Payload Violation")
			}
			blocked, nothing := wire.Open(t, s.Addr()), most(0, 0)
			blocked.Send(wire.Login(nothing.Members(blocked)), "SUB a 1\r\n")
			blocked.Expect(wire.Err("maximum subscriptions exceeded"))
		}},
		{"spec 03 #49 default_sentinel replaces a missing JWT", func(t *testing.T) {
			r := realm.New(t)
			a, guests := r.Account("A"), r.Account("guests")
			s := start(t, r.Memory(a, guests)+"default_sentinel: "+guests.User(bearer).JWT+"\n")
			for want, members := range map[string][]string{guests.Public: {}, a.Public: {fmt.Sprintf(`"jwt":%q`, a.User(bearer).JWT)}} {
				if name, _ := account(t, s, members...); name != want {
					t.Errorf("with %v in account %s, want %s", members, name, want)
				}
			}
			if name, _ := account(t, s, `"jwt":"trash"`); name != guests.Public {
				t.Errorf("with trash in account %s", name)
			}
			refused(t, s, fmt.Sprintf(`"jwt":%q`, a.User().JWT)) // decodes, but is not signed
		}},
		{"spec 03 #116 strict operators require signing keys", func(t *testing.T) {
			r := realm.New(t, func(o *jwt.OperatorClaims) { o.StrictSigningKeyUsage = true })
			a, direct := r.Account("A"), r.Account("direct")
			signing := a.SigningKey()
			byOperator := realm.Encode(t, direct.Claims, r.Key)
			config := strings.Replace(r.Memory(a, direct), direct.JWT(), byOperator, 1)
			s := start(t, config)
			shutOut(t, s, a.User())
			shutOut(t, s, direct.User())
			enter(t, s, a.UserBy(signing))
		}},
		{"spec 03 #115 account from an untrusted issuer is rejected", func(t *testing.T) {
			r, stranger := realm.New(t), realm.New(t)
			a, b := r.Account("A"), stranger.Account("B")
			s := start(t, r.Memory(a, b))
			enter(t, s, a.User())
			shutOut(t, s, b.User())
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

// Accounts of one operator exchange what their JWTs say, and nothing else.
func TestExchangeByJWT(t *testing.T) {
	t.Parallel()
	t.Run("spec 03 #82 activation tokens are checked and expire", func(t *testing.T) {
		r := realm.New(t)
		exporter, importer, stranger := r.Account("exporter"), r.Account("importer"), r.Account("stranger")
		signing := exporter.SigningKey()
		exporter.Claims.Exports.Add(
			&jwt.Export{Subject: "news.>", Type: jwt.Stream, TokenReq: true},
			&jwt.Export{Subject: "open", Type: jwt.Stream},
			&jwt.Export{Subject: "svc", Type: jwt.Service, TokenReq: true},
		)
		token := func(to *realm.Account, by realm.Key, subject string, kind jwt.ExportType, expires time.Time) string {
			claims := jwt.NewActivationClaims(to.Public)
			claims.ImportSubject, claims.ImportType = jwt.Subject(subject), kind
			if by.Public != exporter.Public {
				claims.IssuerAccount = exporter.Public
			}
			if !expires.IsZero() {
				claims.Expires = expires.Unix()
			}
			return realm.Encode(t, claims, by)
		}
		clock := virtual.NewClock()
		end := clock.Now().Add(lifetime)
		importer.Claims.Imports.Add(
			&jwt.Import{Account: exporter.Public, Subject: "news.a", Type: jwt.Stream, Token: token(importer, exporter.Key, "news.*", jwt.Stream, time.Time{})},
			&jwt.Import{Account: exporter.Public, Subject: "news.b", Type: jwt.Stream, Token: token(importer, signing, "news.b", jwt.Stream, end)},
			&jwt.Import{Account: exporter.Public, Subject: "svc", LocalSubject: "ask", Type: jwt.Service, Token: token(importer, exporter.Key, "svc", jwt.Service, time.Time{})},
		)
		stranger.Claims.Imports.Add(
			&jwt.Import{Account: exporter.Public, Subject: "news.a", Type: jwt.Stream},
			&jwt.Import{Account: exporter.Public, Subject: "news.c", Type: jwt.Stream, Token: token(stranger, exporter.Key, "news.c", jwt.Stream, time.Now().Add(-time.Hour))},
			&jwt.Import{Account: exporter.Public, Subject: "open", Type: jwt.Stream},
		)
		s := startAt(t, clock, r.Memory(exporter, importer, stranger))
		in, out, none := enter(t, s, importer.User()), enter(t, s, exporter.User()), enter(t, s, stranger.User())
		in.Send("SUB > 1\r\n")
		none.Send("SUB > 1\r\n")
		out.Send("SUB svc 1\r\n")
		in.Sync()
		none.Sync()
		out.Sync()
		out.Send(wire.Pub("news.a", "1"), wire.Pub("news.b", "2"), wire.Pub("news.c", "3"), wire.Pub("open", "4"))
		in.Expect(wire.Msg("news.a", "1", "1"), wire.Msg("news.b", "1", "2"))
		none.Expect(wire.Msg("open", "1", "4"))
		in.Send(wire.Pub("ask", "5"))
		in.Expect(wire.Msg("ask", "1", "5"))
		out.Expect(wire.Msg("svc", "1", "5"))

		clock.Elapse(lifetime - tick)
		out.Send(wire.Pub("news.b", "last"))
		in.Expect(wire.Msg("news.b", "1", "last"))
		clock.Elapse(2 * tick)
		await(t, "the token to expire", func() bool {
			out.Send(wire.Pub("news.b", "6"), wire.Pub("news.a", "7"))
			first := in.Next()
			if strings.HasPrefix(first, "MSG news.b") {
				in.Expect(wire.Msg("news.a", "1", "7"))
				return false
			}
			return true
		})

		exporter.Claims.Exports[0].Revoke(importer.Public)
		push(t, s, r, exporter)
		out.Send(wire.Pub("news.a", "8"), wire.Pub("open", "9"))
		none.Expect(wire.Msg("open", "1", "9"))
		in.Sync() // nothing came before
	})
	t.Run("imports of accounts that nobody has asked for", func(t *testing.T) {
		r := realm.New(t)
		a, b := r.Account("A"), r.Account("B")
		// Both ways, so that neither can be there first.
		a.Claims.Exports.Add(&jwt.Export{Subject: "a", Type: jwt.Stream})
		b.Claims.Exports.Add(&jwt.Export{Subject: "b", Type: jwt.Service})
		b.Claims.Imports.Add(&jwt.Import{Account: a.Public, Subject: "a", Type: jwt.Stream})
		a.Claims.Imports.Add(&jwt.Import{Account: b.Public, Subject: "b", Type: jwt.Service})
		s := start(t, r.Memory(a, b))
		ask := natsgo.Connect(t, s.URL(""), a.User().Option())
		answer := natsgo.Connect(t, s.URL(""), b.User().Option())
		sub := natsgo.Subscribe(t, answer, ">")
		natsgo.Publish(t, ask, "a", "1")
		natsgo.Expect(t, sub, "a", "1")
		natsgo.Publish(t, ask, "b", "2")
		natsgo.Expect(t, sub, "b", "2")
	})
}

// A service that is told about who asks learns of the user's JWT, its name, tags and key, but gets
// nothing that lets it log in.
func TestRequestInfoByJWT(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	exporter, importer := r.Account("exporter"), r.Account("importer")
	exporter.Claims.Exports.Add(&jwt.Export{Subject: "svc", Type: jwt.Service})
	importer.Claims.Imports.Add(&jwt.Import{Account: exporter.Public, Subject: "svc", Type: jwt.Service, Share: true})
	s := start(t, r.Memory(exporter, importer))
	c := wire.Open(t, s.Addr())
	c.Send(wire.Login(exporter.User().Members(c), `"headers":true`))
	out := &responder{c}
	out.Send("SUB svc 1\r\n")
	out.Sync()
	named := with(func(u *jwt.UserClaims) {
		u.Name = "ann"
		u.Tags.Add("blue")
	})
	signs, shows := importer.User(named), importer.User(named, bearer)
	for user, shown := range map[*realm.User]any{signs: signs.JWT, shows: nil} {
		in := enter(t, s, user)
		in.Send(wire.PubReply("svc", "answers", "x"))
		in.Sync()
		info := out.request(t, "svc").info
		tags, _ := info["tags"].([]any)
		if info["name_tag"] != "ann" || info["issuer_key"] != importer.Public || info["user"] != user.Public || info["jwt"] != shown || len(tags) != 1 || tags[0] != "blue" {
			t.Errorf("request info %v", info)
		}
	}
}

// The tools sign permissions with such entries. They match nothing, and the others hold.
func TestPermissionsThatAreNoSubjects(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("A")
	s := memory(t, r, a)
	denied(enter(t, s, a.User(func(u *jwt.UserClaims) { u.Pub.Allow.Add("a.>.b") })), "a.x.b")
	a.Claims.DefaultPermissions.Pub.Allow.Add("a.>.b", "c")
	a.Claims.DefaultPermissions.Sub.Deny.Add("a.>.b")
	push(t, s, r, a)
	c := enter(t, s, a.User())
	allowed(c, "c")
	denied(c, "d")
}

// Who may have no subscription is at the limit from the start, and is closed for it.
func TestLimitOfNoSubscriptions(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a, none := r.Account("A"), r.Account("none")
	none.Claims.Limits.Subs = 0
	s := start(t, r.Memory(a, none))
	for name, u := range map[string]*realm.User{"account": none.User(), "user": a.User(func(u *jwt.UserClaims) { u.Limits.Subs = 0 })} {
		t.Run(name, func(t *testing.T) {
			c := wire.Open(t, s.Addr())
			c.Send(wire.Login(u.Members(c)))
			c.ExpectFatal("maximum subscriptions exceeded")
		})
	}
}
