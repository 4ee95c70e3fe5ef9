package differential

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

// bothPrograms returns the paths of the two servers.
func bothPrograms(t *testing.T) pair[string] { return pair[string]{server.Binary(t), referenceBinary} }

// responseTo returns the decoded response to a request.
func responseTo(t *testing.T, nc *nats.Conn, subject, body string) any {
	t.Helper()
	m, err := nc.Request(subject, []byte(body), server.Patience)
	if err != nil {
		t.Fatalf("%s: %v", subject, err)
	}
	return decode(m.Data)
}

func TestPushedMappingsGetTheSameVerdict(t *testing.T) {
	t.Parallel()
	sources := []string{"old", "old.*", "old.*.*", "old.>", "old.{{account-hash()}}", "old.{{account-hash-import()}}"}
	destinations := []string{
		"new", "new.$1", "new.$3", "new.*", "new.>", "new.{{wildcard(2)}}", "new.{{partition(3,1)}}", "new.{{none(1)}}",
		"new.{{split(1)}}", "new.{{account-hash()}}", "new.{{account-hash(1)}}", "new|new", "new|other",
	}
	for _, resolver := range []string{"{ type: full, dir: jwt }", "{ type: cache, dir: jwt }", "MEMORY"} {
		t.Run(resolver, func(t *testing.T) {
			t.Parallel()
			r := realm.New(t)
			used, unused := r.Account("used"), r.Account("unused")
			admins := both(startBoth(t, r.Config(resolver, r.System, used)), func(s *server.Server) *nats.Conn {
				natsgo.Connect(t, s.URL(""), used.User().Option())
				return natsgo.Connect(t, s.URL(""), r.System.User().Option())
			})
			push := func(a *realm.Account, source, destination string) {
				a.Claims.Mappings = make(jwt.Mapping)
				var weighted []jwt.WeightedMapping
				for name := range strings.SplitSeq(destination, "|") {
					weighted = append(weighted, jwt.WeightedMapping{Subject: jwt.Subject(name), Weight: 50})
				}
				a.Claims.AddMapping(jwt.Subject(source), weighted...)
				got := both(admins, func(nc *nats.Conn) string {
					response := responseTo(t, nc, "$SYS.REQ.ACCOUNT."+a.Public+".CLAIMS.UPDATE", a.JWT())
					refusal, _, _ := strings.Cut(fmt.Sprint(field(response, "error", "description")), " - ")
					return fmt.Sprint(field(response, "data", "message"), " ", refusal)
				})
				// A resolver without a directory refuses a hash function that nats-server logs and leaves out.
				unavailable := strings.Contains(source, "-import") || strings.Contains(destination, "hash(1)")
				if got.trellis != got.reference && !(resolver == "MEMORY" && unavailable) {
					t.Errorf("%s maps %s to %s: %+v", a.Claims.Name, source, destination, got)
				}
			}
			for _, source := range sources {
				for _, destination := range destinations {
					push(used, source, destination)
				}
			}
			push(unused, "old.*", "new.$3")
		})
	}
}

// A server that has accepted such a JWT in the past must still serve the account.
func TestStoredJWTWithAnInvalidMappingAdmitsUsers(t *testing.T) {
	t.Parallel()
	r := realm.New(t)
	a := r.Account("tenant")
	a.Claims.AddMapping("old.*", jwt.WeightedMapping{Subject: "new.$3"})
	a.Claims.AddMapping("a", jwt.WeightedMapping{Subject: "b"})
	onBoth(t, startBoth(t, r.Config("{ type: full, dir: jwt }", r.System, a)), func(t *testing.T, s *server.Server) {
		if !reaches(a.User(), "a", a.User(), "b").try(t, s.Addr()) {
			t.Error("the valid mapping does not apply")
		}
	})
}

// nats-server gives no JetStream to an account whose limits exceed what a single server has left. Trellis serves it,
// so that the order of logins does not decide whose streams are online.
func TestLimitsAboveTheCapacityLeaveTheServersLimitInForce(t *testing.T) {
	t.Parallel()
	p := newAccessPlan(t, realm.New(t))
	a := p.account()
	a.Claims.Limits.MemoryStorage = 1 << 30
	creates := func(name string, size int) probe {
		config := fmt.Sprintf(`{"name":%q,"storage":"memory","max_bytes":%d}`, name, size)
		return requests(a.User(), apiPrefix+"STREAM.CREATE."+name, config, "did_create")
	}
	p.expect("within the capacity", pair[bool]{trellis: true}, []probe{creates("SMALL", 1<<10)})
	p.refused("beyond the capacity", creates("LARGE", 1<<21))
	p.run("jetstream { store_dir: data, max_mem: 1MB }\n")
}
