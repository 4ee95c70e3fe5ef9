package differential

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// allowing returns the option that allows these algorithms.
func allowing(algorithms ...nkeys.Alg) string {
	var names []string
	for _, a := range algorithms {
		names = append(names, strconv.Quote(strings.ToUpper(a.String())))
	}
	return "\nallowed_algorithms: [" + strings.Join(names, ", ") + "]\n"
}

// withoutContext signs nonces as nats.go 1.56 does.
type withoutContext struct{ nkeys.KeyPair }

func (k withoutContext) SignWithContext(data []byte, _ string) ([]byte, error) { return k.Sign(data) }

// impostor names one key as the issuer of a JWT, and signs with another.
func impostor(t *testing.T, named realm.Key) realm.Key {
	other := realm.NewKeyOf(t, nkeys.Prefix(named.Public), named.Algorithm())
	named.KeyPair = forger{named.KeyPair, other}
	return named
}

type forger struct {
	nkeys.KeyPair
	signer nkeys.KeyPair
}

func (f forger) Sign(data []byte) ([]byte, error) { return f.signer.Sign(data) }

func TestJWTsOfEachAlgorithmFollowAllowedAlgorithms(t *testing.T) {
	t.Parallel()
	for seed := range uint64(4) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 175))
			allowed := slices.DeleteFunc(nkeys.SignatureAlgorithms(), func(a nkeys.Alg) bool {
				return a != nkeys.AlgMLDSA44 && seed > 0 && random.IntN(2) == 0
			})
			p := newAccessPlan(t, realm.PostQuantum.New(t))
			a := p.account()
			for _, ofSigner := range nkeys.SignatureAlgorithms() {
				signer := realm.NewKeyOf(t, nkeys.PrefixByteAccount, ofSigner)
				a.Claims.SigningKeys.Add(signer.Full)
				p.refused("forged", connects(a.UserBy(impostor(t, signer))))
				for _, ofUser := range nkeys.SignatureAlgorithms() {
					if ofSigner.IsPostQuantum() || !ofUser.IsPostQuantum() {
						planUserOf(p, a, signer, realm.NewKeyOf(t, nkeys.PrefixByteUser, ofUser), allowed)
					}
				}
			}
			p.run(allowing(allowed...))
		})
	}
}

func planUserOf(p *accessPlan, a *realm.Account, signer, key realm.Key, allowed []nkeys.Alg) {
	name := fmt.Sprint(key.Algorithm(), " by ", signer.Algorithm())
	for _, bearer := range []bool{false, true} {
		claims := jwt.NewUserClaims(key.Full)
		claims.IssuerAccount, claims.BearerToken = a.Public, bearer
		u := &realm.User{Key: key, JWT: realm.Encode(p.t, claims, signer)}
		want := slices.Contains(allowed, signer.Algorithm()) && (bearer || slices.Contains(allowed, key.Algorithm()))
		p.expect(name, pair[bool]{want, want}, []probe{connects(u)})
		if key.Algorithm().IsPostQuantum() && !bearer {
			old := *u
			old.KeyPair = withoutContext{key.KeyPair}
			p.refused(name+" without a context", connects(&old))
		}
	}
}

func TestPostQuantumActivationsNeedAnAuthorizedSignature(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.PostQuantum.New(t))
	by := func(signer func(*privateImport) realm.Key) probe {
		return crosses(p, jwt.Stream, func(x *privateImport) {
			x.signer, x.token.IssuerAccount = signer(x), x.exporter.Public
		})
	}
	p.allowed("signing key", by(func(x *privateImport) realm.Key { return x.exporter.SigningKey() }))
	p.refused("forged", by(func(x *privateImport) realm.Key { return impostor(t, x.exporter.Key) }))
	p.refused("scoped key", by(func(x *privateImport) realm.Key {
		return scopedKey(t, x.exporter, func(*jwt.UserPermissionLimits) {})
	}))
	p.refused("key before a rotation", by(func(x *privateImport) realm.Key {
		x.user = x.exporter.UserBy(x.exporter.Rotate())
		return x.exporter.Key
	}))
	p.allowed("key after a rotation", by(func(x *privateImport) realm.Key {
		key := x.exporter.Rotate()
		x.user = x.exporter.UserBy(key)
		return key
	}))
	p.run("")
}

func TestAccountsCanDemandSigningKeys(t *testing.T) {
	t.Parallel()
	for _, kind := range realm.Kinds {
		p := newAccessPlan(t, kind.New(t))
		a := p.account()
		a.Claims.StrictSigningKeyUsage = true
		p.allowed("signing key", connects(a.UserBy(a.SigningKey())))
		p.refused("own key", connects(a.User()))
		p.refused("activation by the own key", crosses(p, jwt.Stream, func(x *privateImport) {
			x.exporter.Claims.StrictSigningKeyUsage = true
			x.user = x.exporter.UserBy(x.exporter.SigningKey())
		}))
		p.run("")
	}
}

func TestForgedAccountsAndDeletionsChangeNothing(t *testing.T) {
	onEachProgram(t, func(t *testing.T, program string) {
		r := realm.PostQuantum.New(t)
		known, unknown := r.Account("known"), r.Account("unknown")
		config := r.Config("{ type: full, dir: jwt, allow_delete: true }", r.System, known)
		s := server.Start(t, server.Options{Program: program, Config: config})
		admin, forged := natsgo.Connect(t, s.URL(""), r.System.User().Option()), impostor(t, r.Signing)
		revoking := known.Copy()
		revoking.Claims.Limits.Conn = 0
		deletion := jwt.NewGenericClaims(r.Signing.Public)
		deletion.Data["accounts"] = []string{known.Public}
		for text, subject := range map[string]string{
			realm.Encode(t, revoking.Claims, forged): "UPDATE",
			realm.Encode(t, unknown.Claims, forged):  "UPDATE",
			realm.Encode(t, deletion, forged):        "DELETE",
		} {
			if response := responseTo(t, admin, "$SYS.REQ.CLAIMS."+subject, text); field(response, "error") == missing {
				t.Errorf("%s: %v", subject, response)
			}
		}
		if !connects(known.User()).try(t, s.Addr()) || connects(unknown.User()).try(t, s.Addr()) {
			t.Error("a forged JWT has taken effect")
		}
		responseTo(t, admin, "$SYS.REQ.CLAIMS.DELETE", realm.Encode(t, deletion, r.Signing))
		if connects(known.User()).try(t, s.Addr()) {
			t.Error("the operator's deletion has no effect")
		}
	})
}

// rotationOutcome is what the users of an account see of the rotation of its key.
type rotationOutcome struct {
	oldUserHears                 string
	oldUser, signedUser, newUser bool
	messages, afterRestart       uint64
}

func TestRotatedAccountKeepsItsStreamsAndEndsTheOldUsers(t *testing.T) {
	t.Parallel()
	for _, algorithm := range nkeys.SignatureAlgorithms() {
		t.Run(algorithm.String(), func(t *testing.T) {
			t.Parallel()
			got := both(bothPrograms(t), func(program string) rotationOutcome { return rotate(t, program, algorithm) })
			want := rotationOutcome{got.reference.oldUserHears, false, true, true, 1, 1}
			if got.trellis != want || got.reference != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		})
	}
}

func rotate(t *testing.T, program string, algorithm nkeys.Alg) (got rotationOutcome) {
	r := realm.PostQuantum.New(t)
	a := r.AccountOf("tenant", realm.NewKeyOf(t, nkeys.PrefixByteAccount, algorithm))
	a.Claims.Limits.DiskStorage = -1
	old, signed := a.User(), a.UserBy(a.SigningKey())
	options := server.Options{Program: program, Dir: t.TempDir()}
	options.Config = r.Config("{ type: full, dir: jwt }", r.System) + "jetstream { store_dir: data }"
	s := server.Start(t, options)
	admin := natsgo.Connect(t, s.URL(""), r.System.User().Option())
	responseTo(t, admin, "$SYS.REQ.CLAIMS.UPDATE", a.JWTAt(daysFromNow(-1)))
	writer := natsgo.Connect(t, s.URL(""), signed.Option(), nats.NoReconnect())
	responseTo(t, writer, apiPrefix+"STREAM.CREATE.S", `{"name":"S"}`)
	responseTo(t, writer, "S", "kept")
	live, _ := login(t, s.Addr(), old)

	renewed := a.UserBy(a.Rotate())
	responseTo(t, admin, "$SYS.REQ.CLAIMS.UPDATE", a.JWT())
	for op := live.next(); op != ""; op = live.next() {
		if strings.HasPrefix(op, "-ERR") {
			got.oldUserHears = op
		}
	}
	count := func(nc *nats.Conn) uint64 {
		js, _ := nc.JetStream()
		info, err := js.StreamInfo("S")
		if err != nil {
			t.Fatal(err)
		}
		return info.State.Msgs
	}
	got.messages = count(writer)
	s.Stop()
	s = server.Start(t, options)
	got.oldUser = connects(old).try(t, s.Addr())
	got.signedUser = connects(signed).try(t, s.Addr())
	got.newUser = connects(renewed).try(t, s.Addr())
	got.afterRestart = count(natsgo.Connect(t, s.URL(""), renewed.Option()))
	return got
}

// signatureMember signs the nonce of a connection. An Ed25519 key takes no context.
func signatureMember(t *testing.T, name string, c *wire.Conn, key realm.Key, context string) string {
	if !key.Algorithm().IsPostQuantum() {
		context = ""
	}
	signature, err := key.SignWithContext([]byte(c.Info()["nonce"].(string)), context)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%q:%q", name, base64.RawURLEncoding.EncodeToString(signature))
}

func TestConfiguredKeysSignWithTheContextOfTheirRole(t *testing.T) {
	contexts := []string{
		"", nkeys.ContextClientAuthNonceV1, nkeys.ContextLeafAuthNonceV1, nkeys.ContextProxyAuthNonceV1,
	}
	onEachProgram(t, func(t *testing.T, program string) {
		for _, algorithm := range nkeys.SignatureAlgorithms() {
			user := realm.NewKeyOf(t, nkeys.PrefixByteUser, algorithm)
			proxy := realm.NewKeyOf(t, nkeys.PrefixByteServer, algorithm)
			config := fmt.Sprintf(`proxies { trusted: [{key: %s}] }
				authorization { users: [{nkey: %s}, {user: a, password: p, proxy_required: true}] }`,
				proxy.Full, user.Full)
			s := server.Start(t, server.Options{Program: program, Config: config})
			admits := func(member, name string, key realm.Key, context string) bool {
				c := wire.Open(t, s.Addr())
				c.Send(wire.Login(member, signatureMember(t, name, c, key, context)), "PING\r\n")
				return c.Next() == "PONG\r\n"
			}
			check := func(isAllowed bool) {
				for _, context := range contexts {
					fits := func(role string) bool {
						return isAllowed && (context == role || !algorithm.IsPostQuantum())
					}
					if admits(`"nkey":"`+user.Full+`"`, "sig", user, context) != fits(nkeys.ContextClientAuthNonceV1) {
						t.Errorf("wrong verdict on a user of %v with the context %q", algorithm, context)
					}
					if admits(`"user":"a","pass":"p"`, "proxy_sig", proxy, context) != fits(nkeys.ContextProxyAuthNonceV1) {
						t.Errorf("wrong verdict on a proxy of %v with the context %q", algorithm, context)
					}
				}
			}
			check(true)
			live := natsgo.Connect(t, s.URL(""), nats.Nkey(user.Full, user.SignNonce), nats.NoReconnect())
			others := slices.DeleteFunc(nkeys.SignatureAlgorithms(), func(a nkeys.Alg) bool { return a == algorithm })
			s.Reload(config + allowing(others...))
			check(false)
			eventually(t, func() error {
				if !live.IsClosed() {
					return fmt.Errorf("a user of %v stays connected", algorithm)
				}
				return nil
			})
		}
	})
}

func TestMixedLeafWithPostQuantumKeys(t *testing.T) {
	t.Parallel()
	inBothRoles(t, func(t *testing.T, first, second string) {
		r := realm.PostQuantum.New(t)
		app := r.Account("APP")
		hub, address := startHub(t, first, r.Memory(app), "authorization {timeout: 30}")
		spoke := startSpoke(t, second, "", "nats://"+address,
			"credentials: "+strconv.Quote(app.User().Credentials(t.TempDir())))
		expectBothWays(t, natsgo.Connect(t, hub.URL(""), app.User().Option()), natsgo.Connect(t, spoke.URL("")))

		key := realm.NewKeyOf(t, nkeys.PrefixByteUser, nkeys.AlgMLDSA87)
		seed, _ := key.Seed()
		hub, address = startHub(t, first, "", "authorization {timeout: 30, nkey: "+key.Full+"}")
		spoke = startSpoke(t, second, "", "nats://"+address, "nkey: "+string(seed))
		expectBothWays(t, natsgo.Connect(t, hub.URL("")), natsgo.Connect(t, spoke.URL("")))
	})
}
