//go:build integration

package mqtt

import (
	"fmt"
	"os"
	"reflect"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/core/clock/clocktest"
	"github.com/trellismq/trellis/test/kit/distant"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/virtual"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestMain(m *testing.M) { os.Exit(distant.Main(m, server.Main)) }

// broker is a server in this process with JetStream, MQTT and a virtual clock.
type broker struct {
	*server.Server
	clock    *clocktest.Manual
	addr     string // of the MQTT listener
	storeDir string
}

// start runs a server with further options in its mqtt block and at the top level.
func start(t *testing.T, mqttOptions, options string) *broker {
	t.Helper()
	b := &broker{clock: virtual.NewClock(), storeDir: t.TempDir()}
	b.run(t, mqttOptions, options)
	return b
}

// run starts the server, or starts it again on the same store after Stop.
func (b *broker) run(t *testing.T, mqttOptions, options string) {
	t.Helper()
	b.Server = virtual.Start(t, b.clock, server.Options{Config: b.config(mqttOptions, options)})
	b.addr = Addr(b.Server)
}

func (b *broker) config(mqttOptions, options string) string {
	return fmt.Sprintf("server_name: mq1\njetstream { store_dir: %q }\nmqtt {\nlisten: \"127.0.0.1:-1\"\n%s\n}\n%s\n",
		b.storeDir, mqttOptions, options)
}

// open connects a client with a clean session and an assigned client ID.
func (b *broker) open(t *testing.T, level byte) *Client {
	t.Helper()
	return Open(t, b.addr, level, Connect{})
}

// as is open for a user whose password is "pw".
func (b *broker) as(t *testing.T, level byte, user string) *Client {
	t.Helper()
	return Open(t, b.addr, level, Connect{User: user, Password: "pw"})
}

// nats connects a NATS client. credentials may be empty.
func (b *broker) nats(t *testing.T, credentials string) *nats.Conn {
	t.Helper()
	nc, err := vnet.Connect(b.URL(credentials), nats.NoReconnect())
	must(t, err)
	t.Cleanup(nc.Close)
	return nc
}

// subscribe returns a NATS subscription that the server has registered.
func subscribe(t *testing.T, nc *nats.Conn, subject string) *nats.Subscription {
	t.Helper()
	sub, err := nc.SubscribeSync(subject)
	must(t, err)
	must(t, nc.Flush())
	return sub
}

func nextMessage(t *testing.T, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	m, err := sub.NextMsg(server.Patience)
	must(t, err)
	return m
}

// bothLevels runs a test at protocol level 4 and then at level 5.
func bothLevels(t *testing.T, test func(t *testing.T, level byte)) {
	for _, level := range []byte{4, 5} {
		t.Run(fmt.Sprint("level ", level), func(t *testing.T) { test(t, level) })
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// eventually waits until a condition holds.
func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(server.Patience); !holds(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}
