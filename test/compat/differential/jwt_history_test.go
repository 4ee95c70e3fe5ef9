package differential

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
)

const historySteps = 14

// An accountVersion is a JWT of an account that revokes all users but its own, or a request to delete the account.
type accountVersion struct {
	text string
	user *realm.User // nil for a deletion
}

// A history changes one account on two servers. Its model says which version each of them has in effect.
type history struct {
	*testing.T
	realm     *realm.Realm
	account   *realm.Account
	versions  []accountVersion // in the order of their issue
	programs  [2]string
	resolvers [2]string
	slots     [2]*clusterSlot
	dirs      [2]string
	url       string

	supplied atomic.Int64 // the version in the configuration, or on the account server
	inEffect [2]int
	running  [2]bool
}

// Both programs must admit the users that the model names after each step, and so the same ones.
func TestRevocationsAndDeletionsLast(t *testing.T) {
	t.Parallel()
	p := bothPrograms(t)
	clusters := map[string][2]string{
		"Trellis": {p.trellis, p.trellis}, "nats-server": {p.reference, p.reference}, "mixed": {p.trellis, p.reference},
	}
	for _, resolvers := range [][2]string{
		{"full", "full"}, {"hard", "hard"}, {"full", "cache"}, {"memory", "memory"}, {"url", "url"},
	} {
		for name, programs := range clusters {
			if resolvers[0] == "hard" && name != "Trellis" { // nats-server keeps no record of a hard deletion
				continue
			}
			for seed := *firstSeed; seed < *firstSeed+max(*seeds/4, 1); seed++ {
				t.Run(fmt.Sprintf("%s/%s/%d", name, resolvers[1], seed), func(t *testing.T) {
					t.Parallel()
					h := &history{T: t, programs: programs, resolvers: resolvers}
					h.run(rand.New(rand.NewPCG(seed, 109)))
				})
			}
		}
	}
}

func (h *history) hasDirectory() bool { return h.resolvers[0] != "memory" && h.resolvers[0] != "url" }

func (h *history) issueVersions(random *rand.Rand) {
	h.realm = realm.New(h)
	h.account = h.realm.Account("tenant")
	var users []*realm.User
	for range historySteps + 1 {
		users = append(users, h.account.User())
	}
	first := time.Now().Add(-time.Hour).Unix()
	for i, user := range users {
		if i > 0 && h.hasDirectory() && random.IntN(3) == 0 {
			h.versions = append(h.versions, accountVersion{text: h.realm.DeletionAt(first+int64(i), h.account.Public)})
			continue
		}
		for _, other := range users {
			h.account.Claims.Revoke(other.Public)
		}
		h.account.Claims.ClearRevocation(user.Public)
		h.versions = append(h.versions, accountVersion{h.account.JWTAt(first + int64(i)), user})
	}
}

func (h *history) run(random *rand.Rand) {
	h.issueVersions(random)
	accounts := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == h.account.Public {
			fmt.Fprint(w, h.versions[h.supplied.Load()].text)
		} else {
			fmt.Fprint(w, h.realm.System.JWT())
		}
	}))
	defer accounts.Close()
	h.url = accounts.URL
	h.slots = [2]*clusterSlot{newSlot(h.T), newSlot(h.T)}
	h.dirs = [2]string{h.TempDir(), h.TempDir()}
	h.start(0)
	h.start(1)
	h.send(0)
	latest := 0
	for range historySteps {
		h.expectLogins(latest)
		switch i, step := random.IntN(2), random.IntN(8); {
		case step < 3:
			latest++
			h.send(latest)
		case step < 5:
			h.send(random.IntN(latest + 1))
		case !h.running[0] || !h.running[1]:
			h.start(slices.Index(h.running[:], false))
		case step == 5:
			h.reload(i, random.IntN(latest+1))
		default:
			h.stop(i)
		}
	}
	if away := slices.Index(h.running[:], false); away >= 0 {
		h.start(away)
	}
	h.expectLogins(latest)
}

func (h *history) config(i int) string {
	const full = "{ type: full, dir: jwt, interval: 50ms, timeout: 200ms, allow_delete: true"
	r := h.realm
	config := map[string]string{
		"full":  r.Config(full+" }", r.System),
		"hard":  r.Config(full+", hard_delete: true }", r.System),
		"cache": r.Config("{ type: cache, dir: jwt, timeout: 200ms }", r.System),
		"url":   r.Config(fmt.Sprintf("URL(%q)", h.url+"/")),
		"memory": r.Config("MEMORY") + fmt.Sprintf("resolver_preload { %s: %s, %s: %s }\n",
			r.System.Public, r.System.JWT(), h.account.Public, h.versions[h.supplied.Load()].text),
	}[h.resolvers[i]]
	return config + fmt.Sprintf("cluster { name: C, listen: %q, routes: [%q] }\n",
		h.slots[i].route, "nats://"+h.slots[1-i].route)
}

func (h *history) start(i int) {
	h.Logf("start %d", i)
	s := h.slots[i]
	s.Server = server.Start(h, server.Options{
		Program: h.programs[i], Config: h.config(i), Listen: s.listen, Dir: h.dirs[i],
	})
	h.running[i] = true
	if h.hasDirectory() {
		h.inEffect[i] = h.inEffect[1-i]
	} else {
		h.inEffect[i] = int(h.supplied.Load())
	}
}

func (h *history) stop(i int) {
	h.Logf("stop %d", i)
	h.slots[i].Stop()
	h.running[i] = false
	if h.resolvers[1] == "cache" { // it neither asks for what it has missed, nor tells others
		h.start(i)
	}
}

// reload gives the configuration another version, if that is where the resolver reads it.
func (h *history) reload(i, version int) {
	h.Logf("reload %d with version %d", i, version)
	if h.resolvers[i] == "memory" {
		h.supplied.Store(int64(version))
		h.inEffect[i] = max(h.inEffect[i], version)
	}
	if line := fmt.Sprint(h.slots[i].Reload(h.config(i))); strings.Contains(line, "Failed") {
		h.Fatal(line)
	}
}

// send repeats a version until all running servers have responded, since a route may still be missing.
func (h *history) send(version int) {
	v := h.versions[version]
	h.Logf("send version %d; deletion: %v", version, v.user == nil)
	subject := "$SYS.REQ.ACCOUNT." + h.account.Public + ".CLAIMS.UPDATE"
	if v.user == nil {
		subject = "$SYS.REQ.CLAIMS.DELETE"
	}
	nc := natsgo.Connect(h, h.slots[slices.Index(h.running[:], true)].URL(""), h.realm.System.User().Option())
	defer nc.Close()
	eventually(h.T, func() error {
		responses := natsgo.Subscribe(h, nc, nats.NewInbox())
		if err := nc.PublishRequest(subject, responses.Subject, []byte(v.text)); err != nil {
			return err
		}
		for i, running := range h.running {
			if !running {
				continue
			}
			if _, err := responses.NextMsg(time.Second); err != nil {
				return err
			}
			h.inEffect[i] = max(h.inEffect[i], version)
		}
		return nil
	})
}

func (h *history) expectLogins(latest int) {
	eventually(h.T, func() error {
		for i, s := range h.slots {
			for version, v := range h.versions[:latest+1] {
				if !h.running[i] || v.user == nil {
					continue
				}
				nc, err := nats.Connect(s.URL(""), v.user.Option(), nats.NoReconnect(), nats.IgnoreDiscoveredServers())
				nc.Close()
				if (err == nil) != (version == h.inEffect[i]) {
					return fmt.Errorf("server %d should have version %d; the user of version %d gets %v",
						i, h.inEffect[i], version, err)
				}
			}
		}
		return nil
	})
}
