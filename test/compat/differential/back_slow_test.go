package differential

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/test/kit/server"
)

// The tests in this file go back over a slow network, or to a slow disk. nats-server ends a restore after 5 s without a
// chunk, and both programs end a snapshot after 5 s without an acknowledgement.

// startSlowRelay returns a URL of the user shop. up carries the bytes to the server, and down those from it.
func startSlowRelay(t *testing.T, to *server.Server, up, down func(io.Writer, io.Reader)) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	carry := func(pass func(io.Writer, io.Reader), to, from net.Conn) {
		pass(to, from)
		_ = to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			upstream, err := net.Dial("tcp", to.Addr())
			if err != nil {
				_ = client.Close()
				return
			}
			go carry(up, upstream, client)
			go carry(down, client, upstream)
		}
	}()
	return "nats://shop:p@" + listener.Addr().String()
}

func atFullSpeed(to io.Writer, from io.Reader) { _, _ = io.Copy(to, from) }

// atRate carries some bytes a second.
func atRate(bytes int64) func(io.Writer, io.Reader) {
	return func(to io.Writer, from io.Reader) {
		buffer := make([]byte, 16<<10)
		for {
			n, err := from.Read(buffer)
			time.Sleep(time.Duration(n) * time.Second / time.Duration(bytes))
			if _, failed := to.Write(buffer[:n]); err != nil || failed != nil {
				return
			}
		}
	}
}

// withSlowStore passes each chunk of a restore on when a server would have taken it whose store needs some time for a
// message. A test's files are in memory, so sync_interval does not slow them.
func withSlowStore(timeOf func(*archive.Item) time.Duration) func(io.Writer, io.Reader) {
	store := func(chunks *io.PipeReader) {
		defer chunks.Close()
		for item, err := range archive.Read(chunks) {
			if err == nil && item.Kind == archive.Message {
				time.Sleep(timeOf(item))
			}
		}
	}
	return func(to io.Writer, from io.Reader) {
		restores := make(map[string]*io.PipeWriter)
		for lines := bufio.NewReader(from); ; {
			line, err := lines.ReadString('\n')
			if err != nil {
				return
			}
			var chunk []byte
			if strings.HasPrefix(line, "PUB $JS.SNAPSHOT.RESTORE.") {
				fields := strings.Fields(line)
				size, _ := strconv.Atoi(fields[len(fields)-1])
				chunk = make([]byte, size)
				_, _ = io.ReadFull(lines, chunk) // the next line meets the error too
				if restores[fields[1]] == nil {
					r, w := io.Pipe()
					defer w.Close()
					restores[fields[1]] = w
					go store(r)
				}
				_, _ = restores[fields[1]].Write(chunk) // fails after the end of the archive
			}
			_, _ = to.Write(append([]byte(line), chunk...))
		}
	}
}

// fill makes a stream with random messages of one size.
func (a tenant) fill(stream string, messages, size int) {
	a.stream(stream, "")
	for payload := range slices.Chunk(randomBytes(messages*size), size) {
		a.must(a.nc.Publish(strings.ToLower(stream)+".a", payload))
	}
	a.awaitLast(stream, uint64(messages))
}

func TestBackReachesASlowStore(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ messages, size int }{
		"one block": {8000, 16}, "more than the window of a snapshot": {24_000, 128},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newReturn(t, "", "")
			shop, returned := m.tenants("shop")
			shop.fill("A", c.messages, c.size)
			slow := withSlowStore(func(*archive.Item) time.Duration { return time.Millisecond })
			to := startSlowRelay(t, m.new, slow, atFullSpeed)
			migrate(t, "back --timeout 1m", []string{"--from", m.old.URL("shop:p"), "--to", to}, 0)
			returned.requireState("A", uint64(c.messages), uint64(c.messages))
		})
	}
}

func TestBackCrossesASlowNetwork(t *testing.T) {
	t.Parallel()
	const fourMegabits = 500_000
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	for i := range 4 {
		shop.fill(fmt.Sprint("S", i), 1200, 1000)
	}
	from := startSlowRelay(t, m.old, atRate(fourMegabits), atRate(fourMegabits))
	to := startSlowRelay(t, m.new, atRate(fourMegabits), atRate(fourMegabits))
	migrate(t, "back --timeout 1m", []string{"--from", from, "--to", to}, 0)
	for i := range 4 {
		returned.requireState(fmt.Sprint("S", i), 1200, 1200)
	}
}

func TestBackWaitsForASnapshotThatPauses(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.fill("A", 1200, 1000)
	from := startRelay(t, m.old, func(line string) string {
		if strings.Contains(line, ".262144.1 ") { // the first chunk
			time.Sleep(7 * time.Second)
		}
		return line
	})
	migrate(t, "back --timeout 1m", []string{"--from", from, "--to", m.new.URL("shop:p")}, 0)
	returned.requireState("A", 1200, 1200)
}

func TestBackRepeatsARestoreThatHasStalled(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, returned := m.tenants("shop")
	shop.fill("A", 1000, 16)
	var once sync.Once
	to := startSlowRelay(t, m.new, withSlowStore(func(*archive.Item) (pause time.Duration) {
		once.Do(func() { pause = 10 * time.Second })
		return pause
	}), atFullSpeed)
	migrate(t, "back", []string{"--from", m.old.URL("shop:p"), "--to", to}, 0, "one stream at a time")
	returned.requireState("A", 1000, 1000)
}

func TestBackNamesTheRemedyForRestoresThatAlwaysStall(t *testing.T) {
	t.Parallel()
	m := newReturn(t, "", "")
	shop, _ := m.tenants("shop")
	shop.fill("A", 1000, 16)
	to := startSlowRelay(t, m.new, withSlowStore(func(item *archive.Item) time.Duration {
		if item.Seq == 1 {
			return 10 * time.Second
		}
		return 0
	}), atFullSpeed)
	migrate(t, "back --timeout 5s", []string{"--from", m.old.URL("shop:p"), "--to", to}, 1, "sync_interval")
}
