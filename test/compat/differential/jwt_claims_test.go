package differential

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
)

func daysFromNow(days int) int64 { return time.Now().AddDate(0, 0, days).Unix() }

// scopedKey adds a scoped signing key to an account.
func scopedKey(t *testing.T, a *realm.Account, change func(*jwt.UserPermissionLimits)) realm.Key {
	t.Helper()
	key := a.SigningKey()
	scope := jwt.NewUserScope()
	scope.Key = key.Full
	change(&scope.Template)
	a.Claims.SigningKeys.AddScopedSigner(scope)
	return key
}

// scopedUser makes a user of a scoped signing key.
func scopedUser(a *realm.Account, key realm.Key, name string, tags ...string) *realm.User {
	return a.UserBy(key, func(u *jwt.UserClaims) {
		u.SetScoped(true)
		u.Name, u.Tags = name, tags
	})
}

// rewriteClaims replaces text in the JSON of a JWT and signs it again, for claims that the library does not write.
func rewriteClaims(t *testing.T, token, from, to string, by realm.Key) string {
	t.Helper()
	parts := strings.Split(token, ".")
	claims, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil || !strings.Contains(string(claims), from) {
		t.Fatalf("no %s in %s: %v", from, claims, err)
	}
	signed := parts[0] + "." + base64.RawURLEncoding.EncodeToString([]byte(strings.Replace(string(claims), from, to, 1)))
	signature, err := by.Sign([]byte(signed))
	if err != nil {
		t.Fatal(err)
	}
	return signed + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// Each restriction is tried as a claim of the user and as the template of a scoped signing key.
func TestJWTUserRestrictions(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"user", "scope"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			p := newAccessPlan(t, realm.New(t))
			a := p.account()
			user := func(change func(*jwt.UserPermissionLimits)) *realm.User {
				if way == "scope" {
					return scopedUser(a, scopedKey(t, a, change), "bob")
				}
				return a.User(func(u *jwt.UserClaims) { change(&u.UserPermissionLimits) })
			}
			planConnectionRestrictions(p, user)
			planUserLimits(p, user)
			planUserPermissions(p, user)
			p.run("")
		})
	}
}

type restrictedUser func(change func(*jwt.UserPermissionLimits)) *realm.User

func planConnectionRestrictions(p *accessPlan, user restrictedUser) {
	from := func(networks ...string) probe {
		return connects(user(func(u *jwt.UserPermissionLimits) { u.Src = networks }))
	}
	p.allowed("src", from("127.0.0.0/8"), from("10.0.0.0/8", "127.0.0.1/32"), from("127.9.9.9/08"),
		from("::ffff:127.0.0.0/104"))
	p.refused("src", from("10.0.0.0/8"), from("::/0"), from("127.0.0.1"))

	// The zone puts the present between 03:00 and 04:00, so that no range begins or ends during the test.
	zone := fmt.Sprintf("Etc/GMT%+d", (time.Now().UTC().Hour()-3+36)%24-12)
	between := func(start, end, zone string) probe {
		return connects(user(func(u *jwt.UserPermissionLimits) {
			u.Times, u.Locale = []jwt.TimeRange{{Start: start, End: end}}, zone
		}))
	}
	p.allowed("times", between("01:00:00", "08:00:00", zone), between("1:00:00", "8:00:00", zone),
		between("22:00:00", "8:00:00.5", zone))
	p.refused("times", between("8:00:00", "9:00:00", zone), between("08:00:00", "01:00:00", zone),
		between("01:00:00", "01:00:00", zone), between("01:00", "08:00", zone), between("", "08:00:00", zone),
		between("00:00:00", "23:59:59", "No/Where"))

	by := func(types ...string) probe {
		return connects(user(func(u *jwt.UserPermissionLimits) { u.AllowedConnectionTypes = types }))
	}
	p.allowed("connection types", by("STANDARD"), by("standard"), by("PIGEON", "STANDARD"))
	p.refused("connection types", by("WEBSOCKET"), by("PIGEON"), by(""), by("LEAFNODE", "MQTT", "IN_PROCESS"))
	p.refused("proxy required", connects(user(func(u *jwt.UserPermissionLimits) { u.ProxyRequired = true })))

	stolen := func(bearer bool) probe {
		token := user(func(u *jwt.UserPermissionLimits) { u.BearerToken = bearer }).JWT
		return connects(user(func(*jwt.UserPermissionLimits) {}).Showing(token))
	}
	p.allowed("bearer", stolen(true))
	p.refused("wrong signature", stolen(false))
}

func planUserLimits(p *accessPlan, user restrictedUser) {
	subs := func(n int64) *realm.User { return user(func(u *jwt.UserPermissionLimits) { u.Subs = n }) }
	payload := func(n int64) *realm.User { return user(func(u *jwt.UserPermissionLimits) { u.Payload = n }) }
	p.allowed("subs", subscribes(subs(-1), "a", "b"), subscribes(subs(1), "a"), subscribes(subs(1<<32), "a", "b"))
	p.refused("subs", subscribes(subs(1), "a", "b"), subscribes(subs(-2), "a"))
	p.allowed("payload", publishesBytes(payload(4), "a", 4), publishesBytes(payload(1<<32), "a", 4))
	p.refused("payload", publishesBytes(payload(4), "a", 5), publishes(payload(-2), "a"))
	p.allowed("data", publishesBytes(user(func(u *jwt.UserPermissionLimits) { u.Data = 1 }), "a", 4))
}

func planUserPermissions(p *accessPlan, user restrictedUser) {
	with := func(permissions jwt.Permissions) *realm.User {
		return user(func(u *jwt.UserPermissionLimits) { u.Permissions = permissions })
	}
	allow := func(entries ...string) jwt.Permission { return jwt.Permission{Allow: entries} }
	deny := func(entries ...string) jwt.Permission { return jwt.Permission{Deny: entries} }

	u := with(jwt.Permissions{Pub: allow("a.>.b"), Sub: allow("a.>.b")})
	p.refused("only invalid entries", publishes(u, "x"), publishes(u, "a.x.b"), subscribes(u, "x"))
	u = with(jwt.Permissions{Pub: allow("a\u00a0b", "c\tq")})
	p.allowed("white space in publish allow", publishes(u, "a\u00a0b"))
	p.refused("white space in publish allow", publishes(u, "a"), publishes(u, "c"))
	u = with(jwt.Permissions{Pub: deny("a\u00a0b", "c\tq")})
	p.allowed("white space in publish deny", publishes(u, "a"))
	p.refused("white space in publish deny", publishes(u, "a\u00a0b"), publishes(u, "c"))
	u = with(jwt.Permissions{Sub: jwt.Permission{Allow: []string{"a q", "b"}, Deny: []string{"b v.*"}}})
	p.allowed("queues", subscribes(u, "a q"), subscribes(u, "b"), subscribes(u, "b q"))
	p.refused("queues", subscribes(u, "a"), subscribes(u, "a r"), subscribes(u, "b v.1"))
	p.stricter("deny matches the text of a subscription", subscribes(with(jwt.Permissions{Sub: deny("a.*")}), "a.>"))
	p.refused("allow must cover a subscription", subscribes(with(jwt.Permissions{Sub: allow("a.*")}), "a.>"))
	p.refused("responses", publishes(with(jwt.Permissions{Resp: &jwt.ResponsePermission{MaxMsgs: 1}}), "a"))
}

func TestJWTUserIssuersAndLifetimes(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	a, other := p.account(), p.account()
	with := func(change func(*jwt.UserClaims)) probe { return connects(a.User(change)) }
	p.allowed("lifetime", with(func(u *jwt.UserClaims) { u.NotBefore, u.Expires = daysFromNow(-1), daysFromNow(1) }))
	p.refused("expired", with(func(u *jwt.UserClaims) { u.Expires = daysFromNow(-1) }))
	p.refused("not yet valid", with(func(u *jwt.UserClaims) { u.NotBefore = daysFromNow(1) }))
	p.allowed("audience", with(func(u *jwt.UserClaims) { u.Audience = other.Public }))
	p.allowed("own issuer account", with(func(u *jwt.UserClaims) { u.IssuerAccount = a.Public }))
	p.refused("foreign issuer account", with(func(u *jwt.UserClaims) { u.IssuerAccount = other.Public }))
	p.refused("malformed issuer account", with(func(u *jwt.UserClaims) { u.IssuerAccount = "A" }))
	p.refused("omitted limits", subscribes(a.User(func(u *jwt.UserClaims) { u.Subs = 0 }), "a"),
		publishesBytes(a.User(func(u *jwt.UserClaims) { u.Limits.Payload = 0 }), "a", 1))

	key := a.SigningKey()
	p.allowed("signing key", connects(a.UserBy(key)))
	p.refused("signing key", connects(a.UserBy(other.SigningKey())),
		connects(a.UserBy(key, func(u *jwt.UserClaims) { u.IssuerAccount = "" })))
	p.refused("scoped user with limits", connects(a.UserBy(scopedKey(t, a, func(*jwt.UserPermissionLimits) {}))))

	revoked, reissued := a.User(), a.User()
	a.Claims.RevokeAt(revoked.Public, time.Now().AddDate(0, 0, 1))
	a.Claims.RevokeAt(reissued.Public, time.Now().AddDate(0, 0, -1))
	other.Claims.RevokeAt(jwt.All, time.Now().AddDate(0, 0, 1))
	p.refused("revoked", connects(revoked), connects(other.User()))
	p.allowed("issued after the revocation", connects(reissued))

	for _, limit := range []string{"subs", "payload"} {
		zero := p.realm.Account("zero")
		u := scopedUser(zero, scopedKey(t, zero, func(u *jwt.UserPermissionLimits) { u.Subs, u.Payload = 7, 7 }), "bob")
		token := rewriteClaims(t, zero.JWT(), `"`+limit+`":7`, `"`+limit+`":0`, p.realm.Signing)
		p.preload += fmt.Sprintf("%s: %s\n", zero.Public, token)
		p.refused("explicit 0 in a scope", sends(u, "SUB a 1\r\nPUB b 1\r\nx\r\n"))
	}
	u := scopedUser(a, scopedKey(t, a, func(u *jwt.UserPermissionLimits) { u.NatsLimits = jwt.NatsLimits{} }), "bob")
	p.allowed("limits omitted from a scope", sends(u, "SUB a 1\r\nPUB b 1\r\nx\r\n"))
	p.run("")
}

func TestJWTAccountClaims(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	account := func(change func(*jwt.AccountClaims)) *realm.Account {
		a := p.account()
		change(a.Claims)
		return a
	}
	user := func(change func(*jwt.AccountClaims)) *realm.User { return account(change).User() }
	limited := func(change func(*jwt.OperatorLimits)) *realm.User {
		return user(func(c *jwt.AccountClaims) { change(&c.Limits) })
	}
	p.refused("expired", connects(user(func(c *jwt.AccountClaims) { c.Expires = daysFromNow(-1) })))
	p.refused("not yet valid", connects(user(func(c *jwt.AccountClaims) { c.NotBefore = daysFromNow(1) })))
	p.refused("unknown", connects(p.realm.Account("unknown").User()))
	for _, n := range []int64{0, -2} {
		p.refused(fmt.Sprint("limit ", n),
			connects(limited(func(l *jwt.OperatorLimits) { l.Conn = n })),
			subscribes(limited(func(l *jwt.OperatorLimits) { l.Subs = n }), "a"),
			publishesBytes(limited(func(l *jwt.OperatorLimits) { l.Payload = n }), "a", int(max(n+1, 0))))
	}
	u := limited(func(l *jwt.OperatorLimits) { l.Subs, l.Payload, l.Data, l.LeafNodeConn = 1, 4, 1, 0 })
	p.allowed("within limits", subscribes(u, "a"), publishesBytes(u, "a", 4))
	p.refused("beyond limits", subscribes(u, "a", "b"), publishesBytes(u, "a", 5))
	u = limited(func(l *jwt.OperatorLimits) { l.Conn = 1 })
	p.refused("second connection", reaches(u, "a", u, "a"))

	exporting := func(change func(*jwt.OperatorLimits)) probe {
		return connects(user(func(c *jwt.AccountClaims) {
			c.Exports.Add(&jwt.Export{Subject: "a.*", Type: jwt.Stream})
			c.Imports.Add(&jwt.Import{Subject: "b", Account: p.realm.System.Public, Type: jwt.Stream})
			change(&c.Limits)
		}))
	}
	p.allowed("imports and exports", exporting(func(l *jwt.OperatorLimits) { l.Imports, l.Exports = 1, 1 }))
	p.refused("imports and exports", exporting(func(l *jwt.OperatorLimits) { l.Imports = 0 }),
		exporting(func(l *jwt.OperatorLimits) { l.Exports = 0 }),
		exporting(func(l *jwt.OperatorLimits) { l.Exports, l.WildcardExports = 1, false }))

	a := account(func(c *jwt.AccountClaims) { c.Limits.DisallowBearer = true })
	bearer := func(u *jwt.UserPermissionLimits) { u.BearerToken = true }
	p.refused("bearer disallowed", connects(scopedUser(a, scopedKey(t, a, bearer), "bob")),
		connects(a.User(func(u *jwt.UserClaims) { u.BearerToken = true })))

	a = account(func(c *jwt.AccountClaims) { c.DefaultPermissions.Pub.Allow.Add("a", "{{name()}}") })
	scoped := scopedUser(a, scopedKey(t, a, func(*jwt.UserPermissionLimits) {}), "bob")
	p.allowed("default permissions", publishes(a.User(), "a"),
		publishes(a.User(func(u *jwt.UserClaims) { u.Sub.Deny.Add("x") }), "b"))
	p.refused("default permissions", publishes(a.User(), "b"), publishes(scoped, "b"), publishes(scoped, "bob"))

	a = account(func(c *jwt.AccountClaims) { c.AddMapping("a", jwt.WeightedMapping{Subject: "b"}) })
	p.allowed("mapping", reaches(a.User(), "a", a.User(), "b"))
	p.refused("permissions apply after mapping", publishes(a.User(func(u *jwt.UserClaims) { u.Pub.Deny.Add("b") }), "a"))

	a = p.account()
	service := a.User()
	a.Claims.EnableExternalAuthorization(service.Public)
	p.allowed("callout service", subscribes(service, "$SYS.REQ.USER.AUTH"))
	p.refused("callout subject", publishes(service, "$SYS.REQ.USER.AUTH"))

	planStreamLimits(p, limited)
	p.run("jetstream { store_dir: data }\n")
}

func planStreamLimits(p *accessPlan, limited func(func(*jwt.OperatorLimits)) *realm.User) {
	creates := func(l jwt.JetStreamLimits, tier, settings string) probe {
		u := limited(func(all *jwt.OperatorLimits) {
			if tier == "" {
				all.JetStreamLimits = l
			} else {
				all.JetStreamTieredLimits = jwt.JetStreamTieredLimits{tier: l}
			}
		})
		return requests(u, "$JS.API.STREAM.CREATE.S", `{"name":"S",`+settings+`}`, "did_create")
	}
	const memory, file = `"storage":"memory"`, `"storage":"file"`
	some := jwt.JetStreamLimits{MemoryStorage: 1 << 20}
	p.allowed("JetStream", creates(some, "", memory), creates(some, "R1", memory))
	p.refused("JetStream", creates(jwt.JetStreamLimits{}, "", memory), creates(jwt.JetStreamLimits{}, "R1", memory),
		creates(some, "", file), creates(some, "R3", memory), creates(some, "", memory+`,"max_bytes":2000000`),
		creates(jwt.JetStreamLimits{MemoryStorage: 1 << 20, MaxBytesRequired: true}, "", memory),
		creates(jwt.JetStreamLimits{MemoryStorage: 1 << 20, MemoryMaxStreamBytes: 9}, "", memory+`,"max_bytes":10`))
	empty := limited(func(l *jwt.OperatorLimits) { l.JetStreamTieredLimits = jwt.JetStreamTieredLimits{"R1": {}} })
	p.refused("tier without storage", requests(empty, "$JS.API.INFO", "", ""))
}

func TestJWTStrictSigningKeysAndPinnedAccounts(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t, func(o *jwt.OperatorClaims) { o.StrictSigningKeyUsage = true }))
	a, importer, unpinned := p.account(), p.account(), p.account()
	u := a.UserBy(a.SigningKey())
	p.allowed("signing key", connects(u))
	p.refused("account key", connects(a.User()))
	p.refused("not pinned", connects(unpinned.UserBy(unpinned.SigningKey())))

	a.Claims.Exports.Add(&jwt.Export{Subject: "p.*", Type: jwt.Stream, TokenReq: true})
	for subject, issuerAccount := range map[jwt.Subject]string{"p.plain": "", "p.named": a.Public} {
		token := jwt.NewActivationClaims(importer.Public)
		token.ImportSubject, token.ImportType, token.IssuerAccount = subject, jwt.Stream, issuerAccount
		importer.Claims.Imports.Add(&jwt.Import{
			Account: a.Public, Subject: subject, Type: jwt.Stream, Token: realm.Encode(t, token, a.Key),
		})
	}
	reader := importer.UserBy(importer.SigningKey())
	// nats-server 2.15.3 accepts this token too, so working imports may depend on it.
	want := pair[bool]{trellis: !a.Algorithm().IsPostQuantum()}
	p.expect("activation by the account key", want, []probe{reaches(u, "p.plain", reader, ">")})
	p.refused("activation by the account key as a signing key", reaches(u, "p.named", reader, ">"))
	p.run(fmt.Sprintf("resolver_pinned_accounts: [%s, %s]\n", a.Public, importer.Public))
}
