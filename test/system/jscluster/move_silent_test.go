//go:build integration

package jscluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/natsgo"
)

// hangingDriver is the file driver, but its store hangs at the write that isLast selects, until returns is closed.
type hangingDriver struct {
	file.Driver
	isLast   func(storage.Op) bool
	hangs    chan struct{}
	returns  chan struct{}
	announce sync.Once
}

func (d *hangingDriver) Describe() storage.Description {
	description := d.Driver.Describe()
	description.Name = "hanging"
	return description
}

func (d *hangingDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	store, opening, err := d.Driver.Open(ctx, settings, h)
	return hangingStore{store, d}, opening, err
}

type hangingStore struct {
	storage.Store
	driver *hangingDriver
}

func (s hangingStore) Submit(b *storage.Batch, done func(error)) error {
	d := s.driver
	if !slices.ContainsFunc(b.Ops, d.isLast) {
		return s.Store.Submit(b, done)
	}
	return s.Store.Submit(b, func(err error) {
		d.announce.Do(func() { close(d.hangs) })
		<-d.returns
		done(err)
	})
}

// It runs in real time, because the stream's lock is held while it waits for the target.
func TestATargetThatHangsAtTheEndOfAMoveDoesNotBlockTheStream(t *testing.T) {
	t.Parallel()
	target := &hangingDriver{hangs: make(chan struct{}), returns: make(chan struct{})}
	target.isLast = func(op storage.Op) bool {
		return op.Kind == storage.Put && bytes.HasPrefix(op.Document.Key, []byte("s/")) // the stream's own document
	}
	c := reserveStandalones(t, 1, fmt.Sprintf(`storage { default: main,
		main { driver: file, dir: %q }, far { driver: hanging, dir: %q } }`, t.TempDir(), t.TempDir()))
	s := c.Servers[0]
	s.Drivers.Storage = append(s.Drivers.Storage, target)
	app := connect(t, c.start().Servers[0], "app")
	letReturn := sync.OnceFunc(func() { close(target.returns) })
	defer letReturn()
	app.create("S", 1, "")
	app.putDurable("worker", "")
	app.publish("S", 1, 3)
	app.must("STREAM.UPDATE.S", streamConfig("S", 1, inStore("far")), nil)
	natsgo.Await(t, "the last write of the move", target.hangs)
	_, err := app.tryPublish("S.x", "waits")
	check(t, err)
	app.must("STREAM.LIST", "", nil)
	app.must("STREAM.UPDATE.S", streamConfig("S", 1, inStore("main")), nil)
	if response := app.request("$JS.API.CONSUMER.MSG.NEXT.S.worker", ""); response == "" {
		t.Error("the consumer has no message")
	}
	if s.Log.Count("Stream has stopped") > 0 {
		t.Error("the stream has stopped")
	}

	letReturn()
	s.Stop()
	app = connect(t, c.start().Servers[0], "app")
	var info api.ConsumerInfo
	app.must("CONSUMER.INFO.S.worker", "", &info)
	if info.NumAckPending != 1 || info.NumPending != 3 {
		t.Errorf("after a restart, %d messages are delivered and %d are not", info.NumAckPending, info.NumPending)
	}
}
