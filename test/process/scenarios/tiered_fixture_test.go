//go:build integration

package scenarios

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

// tieredStore is the block of a store that uploads as soon as it has 64 KB beyond 64 KB.
func tieredStore(endpoint string) string {
	return `main {
		driver: tiered, keep_local: 128KB, object_size: 64KB
		local { driver: file, dir: main }
		objects { driver: s3, timeout: "10m", ` + s3test.Settings(endpoint) + ` }
	}`
}

// tieredServer is a server with the stream S, whose messages are those of tieredBody.
type tieredServer struct {
	*streamServer
	options server.Options
}

func startTiered(t *testing.T, storage string, jetStream ...string) *tieredServer {
	s := &tieredServer{&streamServer{t: t}, server.Options{Dir: t.TempDir()}}
	s.configure(storage, jetStream...)
	s.start()
	return s
}

func (s *tieredServer) configure(storage string, jetStream ...string) {
	s.options.Config = fmt.Sprintf("http: \"127.0.0.1:-1\"\njetstream {\nstore_dir: state\n%s\n}\nstorage {\n%s\n}\n",
		strings.Join(jetStream, "\n"), storage)
}

func (s *tieredServer) start() {
	s.t.Helper()
	s.streamServer = startStreamServer(s.t, s.options)
	js, err := jetstream.New(s.js.Conn(), jetstream.WithDefaultTimeout(natsgo.Patience))
	s.must(err)
	s.js = js
}

func (s *tieredServer) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// tieredBody returns 4 KB that do not compress.
func tieredBody(seq int) []byte {
	body := make([]byte, 4<<10)
	_, _ = rand.NewChaCha8([32]byte{byte(seq), byte(seq >> 8)}).Read(body)
	return body
}

func (s *tieredServer) create(maxBytes int64) {
	s.t.Helper()
	_, err := s.js.CreateStream(s.t.Context(), jetstream.StreamConfig{Name: "S", MaxBytes: maxBytes, AllowDirect: true})
	s.must(err)
}

func (s *tieredServer) publish(first, last int) {
	s.t.Helper()
	for seq := first; seq <= last; seq++ {
		_, err := s.js.Publish(s.t.Context(), "S", tieredBody(seq))
		s.must(err)
	}
}

func (s *tieredServer) stream() jetstream.Stream {
	s.t.Helper()
	stream, err := s.js.Stream(s.t.Context(), "S")
	s.must(err)
	return stream
}

// replay consumes the messages from first to last.
func (s *tieredServer) replay(first, last int) {
	s.t.Helper()
	consumer, err := s.js.CreateConsumer(s.t.Context(), "S", jetstream.ConsumerConfig{
		DeliverPolicy: jetstream.DeliverByStartSequencePolicy, OptStartSeq: uint64(first),
		AckPolicy: jetstream.AckNonePolicy, InactiveThreshold: natsgo.Patience,
	})
	s.must(err)
	batch, err := consumer.Fetch(last-first+1, jetstream.FetchMaxWait(natsgo.Patience))
	s.must(err)
	for m := range batch.Messages() {
		if !bytes.Equal(m.Data(), tieredBody(first)) {
			s.t.Fatalf("message %d differs", first)
		}
		first++
	}
	if first <= last {
		s.t.Fatalf("message %d has not come: %v", first, batch.Error())
	}
}

func (s *tieredServer) awaitObjects(holds func(*monitor.StoreObjects) bool) (objects *monitor.StoreObjects) {
	s.t.Helper()
	poll.Until(s.t, func() error {
		var storez struct{ Stores []monitor.Store }
		web.Of(s.Server, s.t).Read("/storez", &storez)
		objects = storez.Stores[0].Objects
		if !holds(objects) {
			return fmt.Errorf("the objects are %+v", objects)
		}
		return nil
	})
	return objects
}

// awaitUploads waits until at most 50 of n messages are local.
func (s *tieredServer) awaitUploads(n uint64) *monitor.StoreObjects {
	s.t.Helper()
	return s.awaitObjects(func(o *monitor.StoreObjects) bool { return o.Records+50 >= n })
}

// command runs `trellis store` in the server's directory.
func (s *tieredServer) command(args ...string) string {
	s.t.Helper()
	s.Write("server.conf", s.options.Config)
	cmd := exec.Command(server.Binary(s.t), append([]string{"store", args[0], "-c", "server.conf"}, args[1:]...)...)
	cmd.Dir = s.options.Dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return string(out)
}

func bucketHas(fake *s3test.Fake, seq int) bool {
	for _, data := range fake.Objects() {
		if bytes.Contains(data, tieredBody(seq)[100:200]) {
			return true
		}
	}
	return false
}
