//go:build integration

package commands

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/sys/unix"

	"github.com/trellismq/trellis/internal/base/diskspace"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// smallDisk returns a folder on a disk of its own.
func smallDisk(t *testing.T, megabytes int) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm", megabytes)); err != nil {
		t.Skipf("NOT TESTED: a small disk: %v", err)
	}
	t.Cleanup(func() { must(t, unix.Unmount(dir, unix.MNT_DETACH)) })
	return dir
}

// fillDisk leaves some bytes free, until the result is called.
func fillDisk(t *testing.T, dir string, leave int64) (empty func()) {
	t.Helper()
	_, free := diskspace.Of(dir)
	path := filepath.Join(dir, "filler")
	must(t, os.WriteFile(path, make([]byte, max(free-leave, 0)), 0o600))
	return func() { must(t, os.Remove(path)) }
}

// noTemporaryFolder is the environment of a container with a read-only root.
const noTemporaryFolder = "TMPDIR=/nonexistent"

// piped runs a store command without a temporary folder. A nil stdout is captured.
func piped(t *testing.T, dir string, stdin io.Reader, stdout io.Writer, args ...string) result {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), server.Binary(t), append([]string{"store"}, args...)...)
	var captured, stderr bytes.Buffer
	if stdout == nil {
		stdout = &captured
	}
	cmd.Dir, cmd.Env = dir, append(os.Environ(), noTemporaryFolder)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	if err := cmd.Run(); cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return result{captured.String(), stderr.String(), cmd.ProcessState.ExitCode()}
}

const orderSize = 32 << 10

// orderPayload cannot be compressed.
func orderPayload(number int) []byte {
	payload := make([]byte, orderSize)
	_, _ = rand.NewChaCha8([32]byte{byte(number), byte(number >> 8)}).Read(payload)
	return payload
}

// createOrders makes a stream whose consumer has acknowledged the first message.
func createOrders(t *testing.T, js jetstream.JetStream, name string, replicas, messages int) {
	t.Helper()
	var stream jetstream.Stream
	poll.Until(t, func() (err error) {
		stream, err = js.CreateStream(t.Context(), jetstream.StreamConfig{Name: name, Replicas: replicas})
		return err
	})
	for number := 1; number <= messages; number++ {
		poll.Until(t, func() error {
			_, err := js.Publish(t.Context(), name, orderPayload(number), jetstream.WithMsgID(fmt.Sprint(number)))
			return err
		})
	}
	consumer, err := stream.CreateConsumer(t.Context(), jetstream.ConsumerConfig{Durable: "worker"})
	must(t, err)
	m, err := consumer.Next(jetstream.FetchMaxWait(server.Patience))
	must(t, err)
	must(t, m.DoubleAck(t.Context()))
}

// expectOrders requires what createOrders has made.
func expectOrders(t *testing.T, js jetstream.JetStream, name string, replicas, messages int) {
	t.Helper()
	poll.Until(t, func() error {
		stream, err := js.Stream(t.Context(), name)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if info := stream.CachedInfo(); info.State.Msgs != uint64(messages) || info.Config.Replicas != replicas {
			return fmt.Errorf("%s has %d messages and %d replicas", name, info.State.Msgs, info.Config.Replicas)
		}
		for number := 1; number <= messages; number++ {
			m, err := stream.GetMsg(t.Context(), uint64(number))
			if err != nil || !bytes.Equal(m.Data, orderPayload(number)) {
				return fmt.Errorf("message %d of %s differs: %w", number, name, err)
			}
		}
		consumer, err := stream.Consumer(t.Context(), "worker")
		if err == nil && consumer.CachedInfo().AckFloor.Stream != 1 {
			return fmt.Errorf("the consumer of %s: %+v", name, consumer.CachedInfo())
		}
		return err
	})
}

// site is one server or a cluster. Commands go to the first server.
type site struct {
	t       *testing.T
	options []server.Options
	servers []*server.Server
	js      jetstream.JetStream
}

// newSite starts servers without a temporary folder. The first one runs in dir.
func newSite(t *testing.T, dir string, size int, config string) *site {
	s := &site{t: t}
	routes := []string{freeport.Addr(t), freeport.Addr(t), freeport.Addr(t)}
	for i := range size {
		o := server.Options{Dir: dir, Config: config, Env: []string{noTemporaryFolder}}
		if i > 0 {
			o.Dir = t.TempDir()
		}
		if size > 1 {
			o.Config += fmt.Sprintf("\nserver_name: s%d, cluster { name: c, listen: %q, routes: [\"nats://%s\"] }",
				i, routes[i], strings.Join(routes, `", "nats://`))
		}
		s.options = append(s.options, o)
	}
	s.start()
	return s
}

func (s *site) dir() string { return s.options[0].Dir }

func (s *site) start() {
	if s.servers != nil {
		return
	}
	for _, o := range s.options {
		s.servers = append(s.servers, server.Start(s.t, o))
	}
	s.js = jetStreamOf(s.t, s.servers[0])
	if len(s.servers) > 1 {
		untilOutput(s.t, "", "doctor", "-c", s.servers[0].Path("server.conf"))
	}
}

func (s *site) stop() {
	for _, running := range s.servers {
		running.Signal(unix.SIGTERM)
	}
	for _, running := range s.servers {
		running.Wait()
	}
	s.servers = nil
}

func (s *site) store(stdin io.Reader, stdout io.Writer, name string, args ...string) result {
	s.t.Helper()
	return piped(s.t, s.dir(), stdin, stdout, append([]string{name, "-c", "server.conf"}, args...)...)
}

func (s *site) delete(stream string) {
	s.t.Helper()
	must(s.t, s.js.DeleteStream(s.t.Context(), stream))
	poll.Until(s.t, func() error { // the first server may be a follower
		if r := s.store(nil, nil, "inspect"); strings.Contains(r.stdout, stream) {
			return fmt.Errorf("it still has %s", stream)
		}
		return nil
	})
}

func (s *site) expectAbsent(stream string) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		if _, err := s.js.Stream(s.t.Context(), stream); !errors.Is(err, jetstream.ErrStreamNotFound) {
			return fmt.Errorf("%s: %v", stream, err)
		}
		return nil
	})
}

// backupWriter is a way to get a backup into a file. A pipe's reader is the test.
type backupWriter struct {
	name string
	pipe func(io.Writer) io.WriteCloser // nil if the command writes the file
}

type unclosed struct{ io.Writer }

func (unclosed) Close() error { return nil }

var backupWriters = []backupWriter{
	{name: "file"},
	{name: "redirection"},
	{"pipe", func(to io.Writer) io.WriteCloser { return unclosed{to} }},
	{"gzip", func(to io.Writer) io.WriteCloser { return gzip.NewWriter(to) }},
	{"zstd", func(to io.Writer) io.WriteCloser {
		w, _ := zstd.NewWriter(to)
		return w
	}},
}

func (w backupWriter) write(s *site, path string) result {
	if w.name == "file" {
		return s.store(nil, nil, "backup", "--all", "--out", path)
	}
	file, err := os.Create(path)
	must(s.t, err)
	defer file.Close()
	if w.pipe == nil {
		return s.store(nil, file, "backup", "--all", "--out", "-")
	}
	pipe := w.pipe(file)
	defer func() { must(s.t, pipe.Close()) }()
	return s.store(nil, pipe, "backup", "--all", "--out", "-")
}

// backupReader is a way to give a file to a command.
type backupReader string

var backupReaders = []backupReader{"path", "redirection", "pipe"}

func (r backupReader) run(t *testing.T, dir, path string, args ...string) result {
	t.Helper()
	if r == "path" {
		return piped(t, dir, nil, nil, append(args, "--from", path)...)
	}
	file, err := os.Open(path)
	must(t, err)
	defer file.Close()
	var stdin io.Reader = file
	if r == "pipe" {
		stdin = struct{ io.Reader }{file}
	}
	return piped(t, dir, stdin, nil, append(args, "--from", "-")...)
}

// backupMatrix is one corner of the matrix, in which each way to write meets each way to read.
type backupMatrix struct {
	*site
	size           int
	running, tight bool
	kept           int // the messages of KEPT
}

const matrixOrders = 96 // 3 MiB

func TestEachBackupEndsWithTheRightDataOrChangesNothing(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		for _, running := range []bool{true, false} {
			for _, tight := range []bool{false, true} {
				name := fmt.Sprintf("%d servers, running %v, too little space %v", size, running, tight)
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					if size > 1 && (tight || !running) {
						testsize.ExtendedOnly(t)
					}
					dir := t.TempDir()
					if tight {
						dir = smallDisk(t, 32)
					}
					m := &backupMatrix{size: size, running: running, tight: tight, kept: 1}
					m.site = newSite(t, dir, size, "jetstream { store_dir: data, max_file: 1GB }\n")
					m.run()
				})
			}
		}
	}
}

func (m *backupMatrix) run() {
	t := m.t
	createOrders(t, m.js, "ORDERS", m.size, matrixOrders)
	createOrders(t, m.js, "KEPT", m.size, m.kept)
	poll.Until(t, func() error { // a follower may lag
		if r := m.store(nil, nil, "inspect"); !strings.Contains(r.stdout, "3.0 MiB") {
			return fmt.Errorf("the first server has %s", r.stdout)
		}
		return nil
	})
	backups := m.writeBackups()
	m.start()
	m.delete("ORDERS")
	m.publishToKept()
	for i, w := range backupWriters {
		for k, r := range backupReaders {
			if !testsize.Extended() && k != (i+m.size)%len(backupReaders) || t.Failed() {
				continue
			}
			t.Logf("from a %s, by %s", w.name, r)
			m.checkListing(r, backups[i])
			m.restore(r, backups[i], "--stream", "ORDERS")
			m.restore(r, backups[i], "--replace")
		}
	}
	m.expectNoChange()
}

// prepare brings the servers into the state of the matrix, until the result is called.
func (m *backupMatrix) prepare() (end func()) {
	if !m.running {
		m.stop()
	}
	if !m.tight {
		return func() {}
	}
	return fillDisk(m.t, m.dir(), matrixOrders*orderSize/2)
}

func (m *backupMatrix) writeBackups() (paths []string) {
	defer m.prepare()()
	for _, w := range backupWriters {
		if beside := filepath.Join(m.dir(), "backup"); m.tight && w.pipe == nil {
			w.write(m.site, beside).expect(m.t, fails, "not enough space")
			left, _ := filepath.Glob(beside + "*")
			if size := diskspace.Size(left...); size > 0 {
				m.t.Errorf("a refused %s has left %d bytes", w.name, size)
			}
		}
		path := filepath.Join(m.t.TempDir(), "backup")
		w.write(m.site, path).expect(m.t, succeeds, `backed up store "default"`)
		paths = append(paths, path)
	}
	if _, err := os.Stat(filepath.Join(m.dir(), "-")); err == nil {
		m.t.Error("there is a file named -")
	}
	return paths
}

func (m *backupMatrix) checkListing(r backupReader, path string) {
	r.run(m.t, "/", path, "verify").expect(m.t, succeeds, `verified store "default"`)
	var listing struct {
		Time    string
		Streams []struct {
			Account, Name       string
			Messages, Consumers int
		}
	}
	text := r.run(m.t, "/", path, "inspect", "--json").expect(m.t, succeeds).stdout
	must(m.t, json.Unmarshal([]byte(text), &listing))
	want := fmt.Sprintf("[{$G KEPT 1 1} {$G ORDERS %d 1}]", matrixOrders)
	if fmt.Sprint(listing.Streams) != want || listing.Time == "" {
		m.t.Errorf("the listing is %s", text)
	}
}

func (m *backupMatrix) restore(r backupReader, path string, flags ...string) {
	t, whole := m.t, flags[0] == "--replace"
	end := m.prepare()
	got := r.run(t, m.dir(), path, append([]string{"restore", "-c", "server.conf"}, flags...)...)
	end()
	switch isStoppedCluster := m.size > 1 && !m.running; {
	case whole && m.running:
		got.expect(t, fails, "--stream")
	case !whole && isStoppedCluster:
		got.expect(t, fails, "start the server")
	case m.tight:
		got.expect(t, fails, "space")
	case isStoppedCluster:
		got.expect(t, succeeds, "the cluster has deleted stream $G/ORDERS", "--account '$G' --stream ORDERS")
	default:
		got.expect(t, succeeds)
		m.expectRestored(whole)
	}
	if m.size == 1 || m.running { // a cluster takes long to start
		m.expectNoChange()
	}
}

// expectRestored also deletes the stream again.
func (m *backupMatrix) expectRestored(whole bool) {
	m.start()
	expectOrders(m.t, m.js, "ORDERS", m.size, matrixOrders)
	if whole {
		m.kept = 1
	}
	expectOrders(m.t, m.js, "KEPT", m.size, m.kept)
	m.delete("ORDERS")
}

func (m *backupMatrix) expectNoChange() {
	m.start()
	m.expectAbsent("ORDERS")
	expectOrders(m.t, m.js, "KEPT", m.size, m.kept)
	m.publishToKept()
}

func (m *backupMatrix) publishToKept() {
	m.kept++
	id := jetstream.WithMsgID(fmt.Sprint("kept ", m.kept))
	poll.Until(m.t, func() error {
		_, err := m.js.Publish(m.t.Context(), "KEPT", orderPayload(m.kept), id)
		return err
	})
}
