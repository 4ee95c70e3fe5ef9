package postgres

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/shortdir"
)

// cutter forwards connections to a server. It can stop in the middle of a request, and then closes nothing.
type cutter struct {
	left atomic.Int64 // the bytes that may still reach the server
	cut  chan struct{}
}

func startCutter(t *testing.T, from, to string) *cutter {
	c := &cutter{cut: make(chan struct{}, 1)}
	c.left.Store(1 << 60)
	listener, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go c.forward(t.Context(), client, to)
		}
	}()
	return c
}

func (c *cutter) forward(ctx context.Context, client net.Conn, to string) {
	defer client.Close()
	server, err := net.Dial("unix", to)
	if err != nil {
		return
	}
	defer server.Close()
	go func() { _, _ = io.Copy(client, server) }()
	for buffer := make([]byte, 4096); ; {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		if c.left.Add(-int64(n)) < 0 {
			break
		}
		_, _ = server.Write(buffer[:n]) // the client notices
	}
	select {
	case c.cut <- struct{}{}:
	default:
	}
	<-ctx.Done()
}

func TestBrokerThatIsCutOffInACommitLosesTheFence(t *testing.T) {
	t.Parallel()
	s, with := own(t)
	config, err := pgconn.ParseConfig(s.DSN)
	if err != nil {
		t.Fatal(err)
	}
	_, socket := pgconn.NetworkAddress(config.Host, config.Port)
	dir := shortdir.New(t)
	link := startCutter(t, filepath.Join(dir, filepath.Base(socket)), socket)
	first, opening, err := try(t, fmt.Sprintf(`{"dsn": %q, "timeout": "3s"}`, s.DSN+" host="+dir))
	if err != nil {
		t.Fatal(err)
	}
	defer first.Close(context.Background())
	execute(t, s, "CREATE ROLE successor LOGIN",
		"GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA public TO successor")
	log, w := storage.LogID{1}, rowtest.NewWriter(first, opening, 0)
	w.Must(t, rowtest.Create(log), w.Append(log, 2, 100))
	w.Must(t, w.Append(log, 2, 100)) // all statements are prepared now

	link.left.Store(50_000)
	outcome := make(chan error, 1)
	go func() { outcome <- w.Try(w.Append(log, 2, 100_000)) }()
	<-link.cut
	next, opening, err := try(t, with("user=successor"))
	closed(t, next, err)
	if err := <-outcome; err == nil || opening.Previous.Records != 4 {
		t.Errorf("the write has ended with %v, and the store has %d records", err, opening.Previous.Records)
	}
}

func TestCommitsWorkInEveryQueryMode(t *testing.T) {
	t.Parallel()
	subject.Settings(t) // skips without a server
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		dsn := server.DSN + " default_query_exec_mode=" + mode
		store, opening, err := try(t, fmt.Sprintf(`{"dsn": %q, "prefix": "%s_%d_"}`, dsn, mode, runs.Add(1)))
		if err != nil {
			t.Fatalf("%s: %v", mode, err)
		}
		log, w := storage.LogID{1}, rowtest.NewWriter(store, opening, 0)
		w.Must(t, rowtest.Create(log), w.Append(log, 20, 100))
		w.Must(t, w.Append(log, 1, 100), storage.Op{Kind: storage.TruncateBefore, Log: log, Seq: 3})
		logs, err := store.Logs(t.Context(), log, 1)
		closed(t, store, err)
		if len(logs) != 1 || logs[0].Count != 19 {
			t.Errorf("%s: got %+v", mode, logs)
		}
	}
}

// runs tells the stores of repeated runs apart.
var runs atomic.Int64
