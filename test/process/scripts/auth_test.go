//go:build integration

package scripts

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// checkDoor gives a user a token, logs in with it, and deletes it.
func checkDoor(t *testing.T, s *server.Server, adminPassword string) {
	t.Helper()
	admin := natsgo.Connect(t, s.URL(""), nats.UserInfo("admin", adminPassword))
	js, err := admin.JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	keys, err := js.KeyValue("keys")
	must(t, err)
	key := fmt.Sprintf("%x", sha256.Sum256([]byte("key-of-ann")))
	_, err = keys.PutString(key, `{"user": "ann.lee"}`)
	must(t, err)

	var ann *nats.Conn
	poll.Until(t, func() error {
		ann, err = nats.Connect(s.URL(""), nats.Token("key-of-ann"), nats.NoReconnect())
		return err
	})
	defer ann.Close()
	c := wire.Ready(t, s.Addr(), `"auth_token":"key-of-ann"`)
	c.Send("SUB _INBOX.user-ann%2Elee.> 1\r\n", wire.Pub("users.ann%2Elee.a", ""))
	c.Send("SUB _INBOX.> 2\r\n", wire.Pub("users.ann.lee.a", ""))
	c.ExpectErr(`Permissions Violation for Subscription to "_INBOX.>"`)
	c.ExpectErr(`Permissions Violation for Publish to "users.ann.lee.a"`)
	must(t, keys.Delete(key))
	poll.Until(t, func() error {
		if !ann.IsClosed() {
			return errors.New("ann is still connected")
		}
		return nil
	})
}

func TestDocumentedAuthScriptFollowsItsBucket(t *testing.T) {
	t.Parallel()
	const authPage = "docs/plugins/auth.md"
	dir := folder(t, "door.ts", block(t, authPage, "attempt.token"))
	checkDoor(t, start(t, server.Options{Dir: dir, Config: block(t, authPage, `script: "door.ts"`)}), "secret")
}

func TestNewAuthProjectPassesItsCasesAndServes(t *testing.T) {
	t.Parallel()
	above := t.TempDir()
	out, err := trellis(t, above, "plugin", "new", "auth", "--lang", "typescript", "mine")
	if err != nil {
		t.Fatal(out, err)
	}
	dir := filepath.Join(above, "mine")
	s := start(t, server.Options{Dir: dir, Args: []string{"-c", "mine.conf"}})
	admin := natsgo.Connect(t, s.URL(""), nats.UserInfo("admin", "open sesame"))
	js, err := admin.JetStream(nats.MaxWait(server.Patience))
	must(t, err)
	_, err = js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "keys"})
	must(t, err)
	checkDoor(t, s, "open sesame")
	for command, want := range map[string]string{"build": "built", "test": "conforms to its contract"} {
		out, err = trellis(t, dir, "plugin", command)
		if err != nil || !strings.Contains(out, want) {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
