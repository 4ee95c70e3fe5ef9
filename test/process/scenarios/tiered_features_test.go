//go:build integration

package scenarios

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func TestOnlyStreamsInTieredStoresReserveNoDisk(t *testing.T) {
	t.Parallel()
	s := startTiered(t, "default: main\nplain { driver: file, dir: plain }\n"+tieredStore(s3test.NewFake(t).URL),
		"max_file: 10MB")
	inPlain := func(name string, maxBytes int64) jetstream.StreamConfig {
		return jetstream.StreamConfig{
			Name: name, MaxBytes: maxBytes, Metadata: map[string]string{"trellis.store": "plain"},
		}
	}
	s.create(1 << 30)
	_, err := s.js.CreateStream(t.Context(), inPlain("A", 8<<20))
	s.must(err)
	_, createErr := s.js.CreateStream(t.Context(), inPlain("B", 8<<20))
	_, moveErr := s.js.UpdateStream(t.Context(), inPlain("S", 1<<30))
	for _, err := range []error{createErr, moveErr} {
		if err == nil || !strings.Contains(err.Error(), "insufficient storage") {
			t.Errorf("a reservation beyond max_file got: %v", err)
		}
	}
	s.must(s.js.DeleteStream(t.Context(), "A"))
	_, err = s.js.CreateStream(t.Context(), inPlain("B", 8<<20))
	s.must(err)
}

func TestBucketsAndMirrorsSurviveAKeyRotationAndAnOnlineBackup(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Parallel()
	if runtime.GOOS == "windows" {
		t.Skip("NOT TESTED: an online backup needs the admin socket")
	}
	const keys = 60
	store := tieredStore(s3test.NewFake(t).URL)
	s := startTiered(t, store, "key: first")
	values, err := s.js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "V"})
	s.must(err)
	for n := range keys {
		_, err := values.Put(t.Context(), fmt.Sprint(n), tieredBody(n))
		s.must(err)
	}
	files, err := s.js.CreateObjectStore(t.Context(), jetstream.ObjectStoreConfig{Bucket: "F"})
	s.must(err)
	content := slices.Repeat(tieredBody(0), 100)
	_, err = files.PutBytes(t.Context(), "file", content)
	s.must(err)
	mostly := func(o *monitor.StoreObjects) bool { return o.RecordBytes > 400<<10 }
	s.awaitObjects(mostly)
	s.Stop()
	s.configure(store, "key: second, prev_key: first")
	s.start()
	s.Stop()
	s.configure(store, "key: second")
	s.options.Config += "admin_socket: admin\n"
	s.start()
	s.command("backup", "--out", "main.backup")

	restored := startTiered(t, store)
	restored.Stop()
	restored.command("restore", "--from", s.Path("main.backup"))
	restored.start()
	restored.awaitObjects(mostly)
	for _, js := range []jetstream.JetStream{s.js, restored.js} {
		mirror, err := js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "M", Mirror: &jetstream.StreamSource{Name: "KV_V"},
		})
		s.must(err)
		poll.Until(t, func() error {
			_, err := mirror.GetMsg(t.Context(), keys)
			return err
		})
		if first, err := mirror.GetMsg(t.Context(), 1); err != nil || !bytes.Equal(first.Data, tieredBody(0)) {
			t.Errorf("the first message of the mirror: %v", err)
		}
		values, err := js.KeyValue(t.Context(), "V")
		s.must(err)
		if entry, err := values.Get(t.Context(), "7"); err != nil || !bytes.Equal(entry.Value(), tieredBody(7)) {
			t.Errorf("an old key: %v", err)
		}
		files, err := js.ObjectStore(t.Context(), "F")
		s.must(err)
		if got, err := files.GetBytes(t.Context(), "file"); err != nil || !bytes.Equal(got, content) {
			t.Errorf("the file has %d bytes: %v", len(got), err)
		}
	}
}
