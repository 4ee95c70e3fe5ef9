//go:build integration

package scenarios

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// streamServer is a running server with a client.
type streamServer struct {
	*server.Server
	t  *testing.T
	js jetstream.JetStream
}

func startStreamServer(t *testing.T, o server.Options) *streamServer {
	t.Helper()
	s := server.Start(t, o)
	js, err := jetstream.New(natsgo.Connect(t, s.URL("")), jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	return &streamServer{s, t, js}
}

// streamIn is the configuration of a stream with file storage in a store, or in the default one.
func streamIn(name, store string) jetstream.StreamConfig {
	c := jetstream.StreamConfig{Name: name, Subjects: []string{name}}
	if store != "" {
		c.Metadata = map[string]string{"trellis.store": store}
	}
	return c
}

// fill creates a stream with one message.
func (s *streamServer) fill(c jetstream.StreamConfig) {
	s.t.Helper()
	if _, err := s.js.CreateStream(s.t.Context(), c); err != nil {
		s.t.Fatal(err)
	}
	if _, err := s.js.Publish(s.t.Context(), c.Name, []byte("first")); err != nil {
		s.t.Fatal(err)
	}
}

func (s *streamServer) expectMessages(name string, want uint64) {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), name)
	if err != nil {
		s.t.Fatal(err)
	}
	if got := stream.CachedInfo().State.Msgs; got != want {
		s.t.Errorf("stream %s has %d messages, want %d", name, got, want)
	}
}

func inOwnDir(t *testing.T, storage string) server.Options {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	return server.Options{Dir: dir, Config: "jetstream { store_dir: state }\nstorage {\n" + storage + "\n}\n"}
}

func TestStoreThatIsNotThereIsRefused(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"file, dir: data", "sqlite, file: data"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			o := inOwnDir(t, "main { driver: "+driver+" }")
			s := startStreamServer(t, o)
			s.fill(streamIn("ORDERS", ""))
			s.Stop()
			data, away := s.Path("data"), s.Path("away")
			if err := os.Rename(data, away); err != nil {
				t.Fatal(err)
			}
			for range 2 { // a supervisor tries again
				fails(t, o, data, "ORDERS", "trellis store repair")
			}
			backup := server.Launch(t, server.Options{Dir: o.Dir, Listen: "none", Args: strings.Fields(
				"store backup -c server.conf --out empty.backup")})
			if code := backup.Wait(); code == 0 || !strings.Contains(backup.Stderr(), data) {
				t.Errorf("a backup of the missing store ends with %d: %s", code, backup.Stderr())
			}
			if _, err := os.Stat(data); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("something was created in its place: %v", err)
			}
			if err := os.Rename(away, data); err != nil {
				t.Fatal(err)
			}
			startStreamServer(t, o).expectMessages("ORDERS", 1)
		})
	}
}

func TestOlderCopyOfAStoreIsRefusedUntilRepaired(t *testing.T) {
	t.Parallel()
	o := inOwnDir(t, "main { driver: file, dir: data }")
	s := startStreamServer(t, o)
	s.fill(streamIn("OLD", ""))
	s.Stop()
	if err := os.CopyFS(s.Path("copy"), os.DirFS(s.Path("data"))); err != nil {
		t.Fatal(err)
	}
	s = startStreamServer(t, o)
	s.fill(streamIn("NEW", ""))
	s.Kill()
	o.Config = strings.Replace(o.Config, "dir: data", "dir: copy", 1)
	fails(t, o, s.Path("copy"), "NEW")
	if out := trellis(t, o.Dir, "store", "repair", "-c", "server.conf", "--yes"); !strings.Contains(out, "is discarded") {
		t.Errorf("repair printed %s", out)
	}
	startStreamServer(t, o).expectMessages("OLD", 1)
}

func TestDurableStoreReplacedByMemoryIsRefused(t *testing.T) {
	t.Parallel()
	o := inOwnDir(t, "main { driver: memory }")
	s := startStreamServer(t, o)
	s.WaitFor("The default store is volatile")
	s.fill(streamIn("ORDERS", ""))
	s.Stop()
	volatile := o
	o.Config = strings.Replace(o.Config, "driver: memory", "driver: file, dir: data", 1) // nothing is missing
	s = startStreamServer(t, o)
	s.fill(streamIn("ORDERS", ""))
	s.Stop()
	fails(t, volatile, "driver memory", "ORDERS")
}
