//go:build integration

package mqtt

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/testcluster"
)

// cookbookConfig returns devices.conf of the cookbook with its includes, and writes the scripts to a folder.
func cookbookConfig(t *testing.T, mqttAddr, webhookURL string) string {
	page, err := os.ReadFile("../../../docs/guides/transforms/cookbook.md")
	must(t, err)
	dir, files := t.TempDir(), make(map[string]string)
	for _, m := range regexp.MustCompile(`(?s)\$ cat > (\S+) <<'END'(\n.*?\n)> END`).FindAllSubmatch(page, -1) {
		text := strings.ReplaceAll(string(m[2]), "\n> ", "\n")
		files[string(m[1])] = text
		must(t, os.WriteFile(filepath.Join(dir, string(m[1])), []byte(text), 0o600))
	}
	config := regexp.MustCompile(`include \S+`).ReplaceAllStringFunc(files["devices.conf"], func(include string) string {
		return files[strings.TrimPrefix(include, "include ")]
	})
	config = regexp.MustCompile(`\w+\.ts`).ReplaceAllStringFunc(config, func(name string) string {
		return strconv.Quote(filepath.Join(dir, name))
	})
	secret := base64.StdEncoding.EncodeToString([]byte("a secret of over 24 bytes"))
	return strings.NewReplacer(
		"server_name: devices", "",
		"store_dir: devices", fmt.Sprintf("store_dir: %q", t.TempDir()),
		"port: 1883", fmt.Sprintf("listen: %q", mqttAddr),
		"https://crm.example.com", webhookURL,
		"$WEBHOOK_SECRET", strconv.Quote("whsec_"+secret),
	).Replace(config)
}

func TestCookbookRecipesForDevices(t *testing.T) {
	posted := make(chan clientEvent, 1000)
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var e clientEvent
		body, _ := io.ReadAll(r.Body)
		if json.Unmarshal(body, &e) == nil && e.ClientID == "hooked" {
			posted <- e
		}
	}))
	t.Cleanup(receiver.Close)
	addr := freeport.Addr(t)
	s := testcluster.Start(t, testcluster.Options{}).
		Add(testcluster.Settings{Standalone: true, Config: cookbookConfig(t, addr, receiver.URL)})
	nc := s.Connect(nats.UserInfo("ann", "secret"))
	js, err := nc.JetStream()
	must(t, err)
	for _, name := range []string{"KV_settings", "ORDERS", "AUDIT", "CLIENTS", "LATER"} {
		poll.Until(t, func() error {
			_, err := js.StreamInfo(name)
			return err
		})
	}
	open := func(t *testing.T, id string) *Client {
		c, _ := openWhenReady(t, func() string { return addr }, 5, Connect{
			ID: id, User: "ann", Password: "secret", Resume: true,
			Props: Properties{SessionExpiryInterval: new(uint32(60))},
		})
		return c
	}

	t.Run("an audit trail leaves conditional updates alone", func(t *testing.T) {
		kv, err := js.KeyValue("settings")
		must(t, err)
		revision, err := kv.Create("mode", []byte("on"))
		must(t, err)
		_, err = kv.Update("mode", []byte("off"), revision)
		must(t, err)
		poll.Until(t, func() error {
			m, err := js.GetMsg("AUDIT", 2)
			if err == nil {
				equal(t, "note", string(m.Data), fmt.Sprintf(
					`{"subject":"$KV.settings.mode","operation":"PUT","sha256":"%x","user":"ann"}`,
					sha256.Sum256([]byte("off"))))
			}
			return err
		})
		notes := subscribe(t, nc, "audit.settings")
		must(t, kv.Delete("mode"))
		must(t, kv.Purge("mode"))
		for _, operation := range []string{"DEL", "PURGE"} {
			equal(t, "note", string(nextMessage(t, notes).Data),
				`{"subject":"$KV.settings.mode","operation":"`+operation+`","user":"ann"}`)
		}
		for _, value := range [][]byte{[]byte("caf\xe9"), make([]byte, 900<<10)} {
			_, err := kv.Put("odd", value)
			must(t, err)
			nextMessage(t, notes)
		}
	})
	t.Run("each stored order has one note", func(t *testing.T) {
		for _, id := range []string{"a", "a", "b"} {
			_, err := js.Publish("orders.new", []byte(id), nats.MsgId(id))
			must(t, err)
		}
		if _, err := js.Publish("orders.new", nil, nats.ExpectLastSequence(1)); err == nil {
			t.Error("a stale order is stored")
		}
		for _, subject := range []string{"orders.1", "orders.2"} {
			_, err := js.Publish(subject, nil, nats.ExpectLastSequencePerSubject(0))
			must(t, err)
		}
		info, err := js.StreamInfo("ORDERS", &nats.StreamInfoRequest{SubjectsFilter: ">"})
		must(t, err)
		equal(t, "messages", info.State.Subjects,
			map[string]uint64{"orders.new": 2, "orders.1": 1, "orders.2": 1, "notes.orders": 4})
	})
	t.Run("a webhook gets the client events", func(t *testing.T) {
		open(t, "hooked").Disconnect()
		got := map[string]bool{}
		for range 2 {
			got[natsgo.Await(t, "an event", posted).Type] = true
		}
		equal(t, "types", got, map[string]bool{"connect": true, "disconnect": true})
	})
	t.Run("a delayed command waits for its device", func(t *testing.T) {
		pump := open(t, "pump1")
		pump.Subscribe("commands/pump1", 1)
		pump.Disconnect()
		due := subscribe(t, nc, "commands.pump1")
		open(t, "operator").Publish(at(1, "later/1/commands/pump1", "stop"))
		nextMessage(t, due)
		equal(t, "QoS", open(t, "pump1").Receive("commands/pump1", "stop").QoS, 1)
	})
	t.Run("the online list survives a takeover, and a shutdown empties it", func(t *testing.T) {
		changes := subscribe(t, nc, "online.lamp//1")
		open(t, "lamp.1")
		open(t, "lamp.1")
		for range 2 {
			if m := nextMessage(t, changes); len(m.Data) == 0 {
				t.Fatal("a takeover has removed the device")
			}
		}
		watcher := open(t, "watcher")
		watcher.Subscribe("online/lamp.1", 0)
		equal(t, "retained", watcher.Expect(PUBLISH).Retain, true)
		s.Stop()
		s.Start()
		watcher = open(t, "next watcher")
		watcher.Subscribe("online/lamp.1", 0)
		watcher.Ping() // which fails if a retained message precedes its answer
	})
}
