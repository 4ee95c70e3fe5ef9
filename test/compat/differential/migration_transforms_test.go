package differential

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestMigrationFromTrellisAccountsForTransforms(t *testing.T) {
	t.Parallel()
	m := newMove(t, server.Binary(t), "deployments { accounts: [SHOP] }\n")
	deploy := func(s *server.Server, hook, subjects, name string) {
		output, err := server.Command(t, server.Binary(t), "plugin", "deploy", "-s", s.URL("shop:p"),
			"--on", hook, "--subjects", subjects, "--config", `{"members":["card"]}`,
			name, "examples/guests/redact/redact.wasm").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, output)
		}
	}
	shop, moved := m.tenants("shop")
	for _, name := range []string{"A", "B", "C", "D"} {
		shop.stream(name, "")
	}
	deploy(m.old, "publish", "a.>", "scrub")
	deploy(m.old, "deliver", "b.>", "mask")
	shop.consumer("C", "reader", `,"metadata":{"trellis.transform":"mask"}`)
	migrate(t, "cutover --yes", m.as("shop"), 1, "nothing was changed",
		`stream "A": it uses the transform "scrub", which the new side lacks`,
		`stream "B": the old side's transform "mask" may change its messages`,
		`stream "C": it uses the transform "mask"`)
	migrate(t, "cutover --yes --exclude A --exclude B --exclude C", m.as("shop"), 0)

	deploy(m.new, "publish", "a.>", "scrub")
	migrate(t, "cutover --yes --ignore mask", m.as("shop"), 0)
	moved.send("a.a", "{}")
}

// copyReplacing copies lines until the input ends, and replaces a text in them.
func copyReplacing(to io.Writer, from io.Reader, old, replacement string) {
	lines := bufio.NewReader(from)
	for {
		line, err := lines.ReadString('\n')
		_, _ = io.WriteString(to, strings.Replace(line, old, replacement, 1))
		if err != nil {
			return
		}
	}
}

// asFirstRelease returns the address of a proxy that hides the request for transforms from a server, and gives it the
// NATS version of that release.
func asFirstRelease(t *testing.T, s *server.Server) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	relay := func(client net.Conn) {
		defer client.Close()
		upstream, err := net.Dial("tcp", s.Addr())
		if err != nil {
			return
		}
		defer upstream.Close()
		go copyReplacing(client, upstream, `"version":"`+broker.NATSVersion, `"version":"2.15.2`)
		copyReplacing(upstream, client, "Trellis-Migrate-", "Unknown-Migrate-")
	}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go relay(client)
		}
	}()
	return listener.Addr().String()
}

func TestCutoverRefusesAnOldSideThatDoesNotReportItsTransforms(t *testing.T) {
	t.Parallel()
	m := newMove(t, server.Binary(t), "")
	shop, _ := m.tenants("shop")
	shop.stream("A", "")
	address := asFirstRelease(t, m.old)
	flags := func(user string) []string {
		return []string{"--from", "nats://" + user + ":p@" + address, "--to", m.new.URL("shop:p")}
	}
	for _, user := range []string{"shop", "norestore"} {
		migrate(t, "cutover --yes", flags(user), 1, "does not report its transforms", "nothing was changed")
	}
	migrate(t, "cutover --yes --ignore unreported-transforms", flags("shop"), 0, "Not verified: what --ignore")
}
