//go:build integration

package auth

import (
	"encoding/base64"
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

// The bound is that of docs/reference/limits.md.
func TestClientsWithoutALoginHoldBoundedMemory(t *testing.T) {
	t.Parallel()
	const clients, line, bound = 300, 64 << 10, 256 << 10
	r := realm.PostQuantum.New(t)
	s := startProgram(t, r.Memory()+"authorization { timeout: 120 }")
	enter(t, s, r.System.User())
	before := resident(t, s)
	var waiting []*wire.Conn
	for range clients {
		c := wire.Open(t, s.Addr())
		c.Send(fmt.Sprintf(`CONNECT {"jwt":"%s`, strings.Repeat("A", line-len(`{"jwt":"`))))
		waiting = append(waiting, c)
	}
	peak := 0
	for _, c := range waiting {
		peak = max(peak, resident(t, s))
		c.Send("AA")
		c.ExpectFatal("maximum control line exceeded")
	}
	t.Logf("%d KiB for each client", (peak-before)/clients>>10)
	if each := (peak - before) / clients; each > bound {
		t.Errorf("each client has made the server hold %d bytes", each)
	}
}

// The claims take much more memory than their text, and each of their entries is an error.
func TestStrangersJWTsTakeBoundedMemory(t *testing.T) {
	t.Parallel()
	const clients, bound = 100, 2 << 20
	r := realm.New(t)
	s := startProgram(t, r.Memory()+"authorization { timeout: 120 }")
	enter(t, s, r.System.User())
	stranger := r.Account("STRANGER")
	claims := jwt.NewUserClaims(stranger.User().Public)
	header, rest, _ := strings.Cut(realm.Encode(t, claims, stranger.Key), ".")
	encoded, _, _ := strings.Cut(rest, ".")
	payload, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil {
		t.Fatal(err)
	}
	times := `"nats":{"times":[{}` + strings.Repeat(",{}", 15_000) + "],"
	signed := header + "." + base64.RawURLEncoding.EncodeToString(
		[]byte(strings.Replace(string(payload), `"nats":{`, times, 1)))
	signature, err := stranger.Sign([]byte(signed))
	if err != nil {
		t.Fatal(err)
	}
	login := wire.Login(fmt.Sprintf(`"jwt":"%s.%s"`, signed, base64.RawURLEncoding.EncodeToString(signature)))
	before := resident(t, s)
	var waiting []*wire.Conn
	for range clients {
		waiting = append(waiting, wire.Open(t, s.Addr()))
	}
	for _, c := range waiting {
		c.Send(login)
	}
	peak := 0
	for _, c := range waiting {
		peak = max(peak, resident(t, s))
		c.ExpectFatal(notAuthorized)
	}
	t.Logf("%d KiB for each client", (peak-before)/clients>>10)
	if each := (peak - before) / clients; each > bound {
		t.Errorf("each client has made the server hold %d bytes", each)
	}
}

func TestRefusedLoginsLeaveLittleBehind(t *testing.T) {
	t.Parallel()
	s := startProgram(t, realm.New(t).Memory()+`http: "127.0.0.1:-1"`)
	site, long := web.Of(s, t), strings.Repeat("x", 15_000)
	for _, member := range []string{"user", "nkey"} {
		refused(t, s, fmt.Sprintf(`"name":%q,"lang":%[1]q,"version":%[1]q,%q:%[1]q`, long, member))
	}
	const page = "/connz?state=closed&auth=1"
	site.Until(page, func(o web.Object) bool { return web.Number(t, o, "total") == 2 })
	for where, text := range map[string]string{page: fmt.Sprint(site.Object(page)), "the log": s.Stderr()} {
		if !strings.Contains(text, long[:256]) || strings.Contains(text, long[:257]) {
			t.Errorf("%s has %d bytes", where, len(text))
		}
	}
}
