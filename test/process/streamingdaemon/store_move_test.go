//go:build integration

package streamingdaemon

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/nats-io/stan.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

const (
	inMain   = "default: main, main { driver: file, dir: main }, lite { driver: sqlite, file: lite.db }"
	inLite   = "default: lite, main { driver: file, dir: main }, lite { driver: sqlite, file: lite.db }"
	onlyLite = "lite { driver: sqlite, file: lite.db }"
)

// swapNode is a server whose storage block changes.
type swapNode struct {
	*server.Server
	dir, rest string // the rest of its configuration
}

func (n *swapNode) config(stores string) string {
	return "store_dir: state\nadmin_socket: admin.sock\nstorage { " + stores + " }\n" + n.rest
}

func (n *swapNode) start(t *testing.T, stores string) {
	n.Server = server.Start(t, server.Options{Dir: n.dir, Config: n.config(stores)})
}

func (n *swapNode) expectMove(t *testing.T, code int, text string) {
	t.Helper()
	move := exec.Command(server.Binary(t), "store", "move", "-c", "server.conf", "--from", "main", "--to", "lite")
	move.Dir = n.dir
	out, err := move.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		t.Fatal(err)
	}
	if move.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		t.Fatalf("exit code %d, want %d and %q:\n%s", move.ProcessState.ExitCode(), code, text, out)
	}
}

// connectWhenServed waits for a leader, and publishes a message to a channel of its own.
func connectWhenServed(t *testing.T, n *swapNode, client string) (c stan.Conn) {
	t.Helper()
	poll.Until(t, func() (err error) {
		c, err = stan.Connect("test-cluster", client, stan.NatsURL(n.URL("")))
		return err
	})
	t.Cleanup(c.NatsConn().Close)
	publish(t, c, client, 1, 1)
	return c
}

func TestChannelsMoveWithTheirStore(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size, " servers"), func(t *testing.T) {
			t.Parallel()
			testChannelsMoveWithTheirStore(t, newSwapNodes(t, size))
		})
	}
}

func newSwapNodes(t *testing.T, size int) (nodes []*swapNode) {
	if size == 1 {
		return []*swapNode{{dir: t.TempDir(), rest: "streaming {}"}}
	}
	var listen []string
	for range size {
		listen = append(listen, fmt.Sprint("127.0.0.1:", freeport.Port(t)))
	}
	for i, address := range listen {
		nodes = append(nodes, &swapNode{dir: t.TempDir(), rest: fmt.Sprintf(
			"cluster { name: c, listen: %q, routes: [\"nats://%s\"] }\n"+
				"streaming { cluster { node_id: n%d, peers: [n0, n1, n2] } }",
			address, strings.Join(listen, `", "nats://`), i)})
	}
	return nodes
}

func testChannelsMoveWithTheirStore(t *testing.T, nodes []*swapNode) {
	for _, n := range nodes {
		n.start(t, inMain)
	}
	first := nodes[0]
	c := connectWhenServed(t, first, "before")
	publish(t, c, "orders", 1, 3)
	durable := subscribe(t, c, "orders", "workers", stan.DurableName("d"))
	ack(t, durable.expect(1, 2, 3)[0])
	publish(t, c, "orders", 4, 4) // so that the acknowledgement has arrived
	must(t, durable.Close())

	first.expectMove(t, 3, "`default`")
	for _, n := range nodes {
		n.Reload(n.config(inLite))
	}
	connectWhenServed(t, first, "between")
	first.expectMove(t, 0, "can be removed")
	for _, n := range nodes {
		n.Reload(n.config(onlyLite))
	}
	connectWhenServed(t, first, "after")

	for _, n := range nodes {
		n.Kill()
		must(t, os.RemoveAll(n.Path("main")))
	}
	for _, n := range nodes {
		n.start(t, onlyLite)
	}
	c = connectWhenServed(t, first, "restarted")
	subscribe(t, c, "orders", "workers", stan.DurableName("d")).expect(2, 3, 4)
	for _, channel := range []string{"before", "between", "after"} {
		subscribe(t, c, channel, "").expect(1)
	}
}
