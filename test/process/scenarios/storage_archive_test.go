//go:build integration

package scenarios

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

const archiving = `store_dir: state, admin_socket: admin, jetstream: enabled
storage { default: main, main { driver: file, dir: main, seal { key: "a key" } } }
accounts { A { jetstream: enabled, users: [{user: a, password: a}] } }
`

// site is the folder of a server, and the server that ran there last.
type site struct {
	*server.Server
	t   *testing.T
	dir string
	js  jetstream.JetStream
}

func newSite(t *testing.T) *site {
	s := &site{t: t, dir: t.TempDir()}
	s.start()
	return s
}

func (s *site) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) start() { s.startWith(archiving) }

func (s *site) startWith(config string) {
	s.Server = server.Start(s.t, server.Options{Dir: s.dir, File: "server.conf", Config: config})
	js, err := jetstream.New(natsgo.Connect(s.t, s.URL("a:a")), jetstream.WithDefaultTimeout(natsgo.Patience))
	s.must(js, err)
	s.js = js
}

func (s *site) store(verb string, args ...string) string {
	s.t.Helper()
	return trellis(s.t, s.dir, append([]string{"store", verb, "-c", "server.conf"}, args...)...)
}

func (s *site) refuses(why, verb string, args ...string) {
	s.t.Helper()
	cmd := exec.Command(server.Binary(s.t), append([]string{"store", verb, "-c", "server.conf"}, args...)...)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err == nil || !strings.Contains(string(out), why) {
		s.t.Fatalf("%s %q: %v, %s; want %q", verb, args, err, out, why)
	}
}

// fill makes a stream of two messages, with a consumer that has had the first.
func (s *site) fill() {
	ctx := s.t.Context()
	s.must(s.js.CreateStream(ctx, jetstream.StreamConfig{Name: "S"}))
	s.must(s.js.CreateConsumer(ctx, "S", jetstream.ConsumerConfig{Durable: "C"}))
	s.must(s.js.Publish(ctx, "S", []byte("one")))
	s.must(s.js.Publish(ctx, "S", []byte("two")))
	s.consume("one")
}

func (s *site) consume(want string) {
	s.t.Helper()
	c, err := s.js.Consumer(s.t.Context(), "S", "C")
	s.must(c, err)
	m, err := c.Next()
	s.must(m, err)
	if string(m.Data()) != want {
		s.t.Fatalf("got %q, want %q", m.Data(), want)
	}
	s.must(nil, m.DoubleAck(s.t.Context()))
}

// goesOn shows that what fill has made is served.
func (s *site) goesOn() {
	s.t.Helper()
	s.consume("two")
	s.must(s.js.Publish(s.t.Context(), "S", nil, jetstream.WithExpectLastSequence(2)))
}

// restore sends a folder as "nats stream restore" does.
func (s *site) restore(dir string) {
	ask := func(subject string, body []byte) []byte {
		m, err := s.js.Conn().RequestWithContext(s.t.Context(), subject, body)
		s.must(m, err)
		return m.Data
	}
	read := func(name string) []byte {
		content, err := os.ReadFile(filepath.Join(dir, name))
		s.must(content, err)
		return content
	}
	var answer struct {
		To string `json:"deliver_subject"`
	}
	s.must(nil, json.Unmarshal(ask("$JS.API.STREAM.RESTORE.S", read("backup.json")), &answer))
	ask(answer.To, read("stream.tar.s2"))
	ask(answer.To, nil)
}

func TestStreamExportAndImport(t *testing.T) {
	t.Parallel()
	from, to := newSite(t), newSite(t)
	from.fill()
	// A start removes the message of this stream, because the consumer that holds it is gone.
	from.must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "I", Retention: jetstream.InterestPolicy}))
	from.must(from.js.CreateConsumer(t.Context(), "I", jetstream.ConsumerConfig{Durable: "C", MemoryStorage: true}))
	from.must(from.js.Publish(t.Context(), "I", nil))
	from.Stop()
	folder := from.Path("folder")
	before := from.store("backup", "--out", "before")
	from.refuses("not enabled for account", "export", "--stream", "S", "--out", folder)
	from.refuses("stream not found", "export", "--account", "A", "--stream", "T", "--out", folder)
	from.store("export", "--account", "A", "--stream", "S", "--out", folder)
	from.store("export", "--account", "A", "--stream", "I", "--out", "interest")
	if after := from.store("backup", "--out", "after"); after != before {
		t.Fatalf("the store was\n%sand is\n%s", before, after)
	}

	to.restore(folder)
	to.goesOn()
	to.must(nil, to.js.DeleteStream(t.Context(), "S"))
	to.Stop()
	to.store("import", "--account", "A", "--from", folder)
	to.refuses("already in use", "import", "--account", "A", "--from", folder)
	to.start()
	to.goesOn()
}

func TestBackupOfRunningServer(t *testing.T) {
	t.Parallel()
	from, to := newSite(t), newSite(t)
	from.fill()
	from.refuses(`there is no store "other"`, "backup", "--store", "other", "--out", "backup")
	from.store("backup", "--out", "backup")
	from.goesOn()
	to.Stop()
	to.store("restore", "--from", from.Path("backup"))
	to.start()
	to.goesOn()
}

func TestExportOfLogThatIsStream(t *testing.T) {
	t.Parallel()
	from, to := newSite(t), newSite(t)
	from.fill()
	from.Stop()
	from.refuses("there is no log", "export", "--log", "S", "--out", "folder")
	from.refuses("needs a folder", "export", "--account", "A", "--log", "S")
	var head struct{ Log string }
	lines := from.store("export", "--account", "A", "--log", "S", "--lines")
	from.must(nil, json.NewDecoder(strings.NewReader(lines)).Decode(&head))
	from.store("export", "--log", head.Log, "--out", "folder")
	to.restore(from.Path("folder"))
	to.goesOn()
}

func TestStreamOfMissingSealedStoreIsOffline(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.fill()
	for _, how := range []string{"as it was written", "made anew"} {
		s.Stop()
		catalogue := s.Path("state/trellis.catalogue")
		if text, err := os.ReadFile(catalogue); err != nil || strings.Contains(string(text), "A/S") {
			t.Fatalf("the catalogue %s: %s, %v", how, text, err)
		}
		s.startWith(strings.ReplaceAll(archiving, "main", "other"))
		_, asked := s.js.Stream(t.Context(), "S")
		_, made := s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "S"})
		for _, err := range []error{asked, made} {
			if err == nil || !strings.Contains(err.Error(), `offline: store "main" is not configured`) {
				t.Errorf("with the catalogue %s: %v", how, err)
			}
		}
		s.must(s.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: "T"}))
		s.Stop()
		s.must(nil, os.Remove(catalogue))
		s.start()
	}
	s.goesOn()
}

// A writer takes turns between two streams that keep only their last messages, so any one moment has them level, or the first one ahead by one.
func TestBackupWhileClientsWrite(t *testing.T) {
	t.Parallel()
	const kept = 10
	from, to := newSite(t), newSite(t)
	names := [2]string{"X", "Y"}
	for _, name := range names {
		from.must(from.js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, MaxMsgs: kept}))
	}
	for i := range 2 * kept {
		from.must(from.js.Publish(t.Context(), names[i%2], nil))
	}
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() {
		var err error
		for i := 0; err == nil && writing.Err() == nil; i++ {
			_, err = from.js.Publish(t.Context(), names[i%2], nil)
		}
		ended <- err
	}()
	before := from.state("Y").LastSeq
	from.store("backup", "--out", "backup")
	stop()
	from.must(nil, <-ended)
	to.Stop()
	to.store("restore", "--from", from.Path("backup"))
	to.start()
	if x, y := to.state("X"), to.state("Y"); x.Msgs != kept || y.Msgs != kept || x.LastSeq-y.LastSeq > 1 || y.LastSeq < before {
		t.Errorf("no moment since message %d:\n%+v\n%+v", before, x, y)
	}
}

func (s *site) state(name string) jetstream.StreamState {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), name)
	s.must(stream, err)
	return stream.CachedInfo().State
}
