package differential

import (
	"strings"
	"testing"
)

// The tests in this file go back with messages that a restore refuses or drops.

func TestBackNamesTheRemedyForAMessageAboveMaxPayload(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "max_payload: 4096\n", "")
	shop, _ := m.tenants("shop")
	shop.stream("UP", "")
	shop.send("up.a", strings.Repeat("x", 4096))
	shop.stream("COPY", `,"sources":[{"name":"UP"}]`) // which adds a header
	shop.awaitLast("COPY", 1)
	migrate(t, "back --dry-run", m.as("shop"), 1, `"COPY": its message 1 has`, "raise max_payload on nats-server")
	migrate(t, "back", m.as("shop"), 1, "raise max_payload on nats-server")
	m.new = m.restartReference() // with the default
	migrate(t, "back", m.as("shop"), 0)
}

func TestBackWritesNothingIfNATSServerHasTooLowAMaxPayload(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "max_payload: 4096\n", "max_payload: 8192\n")
	shop, returned := m.tenants("shop")
	shop.stream("A", "")
	shop.send("a.a", strings.Repeat("x", 4096))
	shop.send("a.a", strings.Repeat("x", 4097))
	for _, command := range []string{"back --dry-run", "back"} {
		migrate(t, command, m.as("shop"), 1, "nothing was changed", `"A": its message 2 has 4097 bytes`)
	}
	returned.requireNoStreams()

	shop.api("STREAM.MSG.DELETE.A", `{"seq":2}`)
	migrate(t, "back", m.as("shop"), 0)
}

func TestBackKeepsMessagesWhoseTTLTheirStreamIgnores(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.stream("UP", `,"allow_msg_ttl":true`)
	shop.stream("ARCHIVE", `,"sources":[{"name":"UP"}]`)
	shop.stream("MIRROR", `,"mirror":{"name":"UP"}`)
	shop.send("up.a", "lasting")
	shop.awaitLast("ARCHIVE", 1)
	shop.awaitLast("MIRROR", 1)
	shop.send("up.a", "fleeting", "Nats-TTL", "3s")
	shop.awaitLast("ARCHIVE", 2)
	shop.awaitLast("MIRROR", 2)
	shop.await("STREAM.INFO.UP", "", func(info any) bool { return number(info, "state", "messages") == 1 })
	migrate(t, "back", m.as("shop"), 1, "nothing was changed", "Nats-TTL", "--ignore ARCHIVE", "--ignore MIRROR")

	for _, status := range []string{"to copy", "moved"} {
		migrate(t, "back --ignore ARCHIVE --ignore MIRROR", m.as("shop"), 0, status)
	}
	for _, name := range []string{"ARCHIVE", "MIRROR"} {
		header := convert[[]byte](field(returned.api("STREAM.MSG.GET."+name, `{"seq":2}`), "message", "hdrs"))
		if !strings.Contains(string(header), "\r\nNats-Ttl: 3s\r\n") {
			t.Errorf("the message of %s has the header %q", name, header)
		}
	}
}
