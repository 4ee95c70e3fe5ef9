package jetstream

import (
	"context"
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// wantRefusal checks the reason that the info of the stream gives, none if it is empty.
func (c client) wantRefusal(want string) *api.StreamInfo {
	c.Helper()
	var r api.StreamInfoResponse
	if c.call("STREAM.INFO.S", "", &r); r.Error != nil {
		c.Fatal(r.Error)
	}
	if got, present := r.Config.Metadata[api.RefusingKey]; present != (want != "") || got != want {
		c.Errorf("the stream refuses for %q, want %q", got, want)
	}
	return r.StreamInfo
}

const offered = 16 << 10 // bytes

// offer publishes a large message, and returns the error in its ack.
func (c client) offer() *api.Error {
	c.Helper()
	m, err := c.Request("S", make([]byte, offered), timeout)
	if err != nil {
		c.Fatal(err)
	}
	var ack struct{ Error *api.Error }
	if err := json.Unmarshal(m.Data, &ack); err != nil {
		c.Fatal(err)
	}
	return ack.Error
}

// Clients update a stream by sending back its info. The reason for rejecting messages must not be stored that way.
func TestInfoReportsExceededStorage(t *testing.T) {
	t.Parallel()
	js, c := startStreamOf(t, `{"name":"S"}`)
	c.store("S")
	js.Configure(Settings{MaxFile: 1})
	config, err := json.Marshal(&c.wantRefusal("the streams of the server hold more than max_file allows").Config)
	if err != nil {
		t.Fatal(err)
	}
	js.Configure(Settings{MaxFile: -1})
	for _, subject := range []string{"STREAM.CREATE.S", "STREAM.UPDATE.S"} {
		var r api.StreamResponse
		if c.call(subject, string(config), &r); r.Error != nil {
			t.Fatal(r.Error)
		}
		c.wantRefusal("")
	}
}

// failing is a store that takes nothing any more once it has a fault.
type failing struct {
	storage.Store
	fault *atomic.Pointer[error]
}

func (f failing) Submit(b *storage.Batch, done func(error)) error {
	if err := f.fault.Load(); err != nil {
		return *err
	}
	return f.Store.Submit(b, done)
}

func (f failing) Reopen(context.Context) (storage.Opening, error) {
	return storage.Opening{}, *f.fault.Load()
}

func TestInfoReportsAFailedStore(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"its store cannot be written": errRemote,
		storage.ErrFull.Error():       errors.Join(errRemote, storage.ErrFull),
	} {
		var fault atomic.Pointer[error]
		_, c := startStreamWrapped(t, `{"name":"S"}`, func(s storage.Store) storage.Store { return failing{s, &fault} })
		c.store("S")
		fault.Store(&err)
		if c.offer() == nil {
			t.Fatal("a message was taken")
		}
		if info := c.wantRefusal("stream has stopped: " + want); info.State.Messages != 1 {
			t.Errorf("%+v", info.State)
		}
	}
}

// The gauge of the file driver keeps messages out but not a purge, which gives the room back.
func TestNearlyFullDisk(t *testing.T) {
	t.Parallel()
	const messages = 256
	var capacity atomic.Int64
	capacity.Store(1 << 30)
	d := faulty.New()
	driver := file.Driver{Disk: d, Space: func() (int64, int64) {
		return capacity.Load(),
			max(capacity.Load()-d.Used(), 0)
	}}
	_, c := startStreamOn(t, `{"name":"S"}`, driver, `{"dir": "/", "journal_size": "64k", "segment_size": "64k"}`, nil)
	var refused *api.Error
	for i := 0; refused == nil && i < 2*messages; i++ {
		if i == messages { // others take the rest, so that no tidying of the driver makes room
			capacity.Store(messages * offered)
		}
		refused = c.offer()
	}
	if refused == nil {
		t.Fatal("nothing was refused")
	}
	why := storage.ErrFull.Error() + ": the remaining space is reserved for deletions"
	if c.wantRefusal(why); refused.Description != why {
		t.Errorf("the publisher was told %v", refused)
	}
	var purged struct{ Purged int }
	if c.call("STREAM.PURGE.S", "", &purged); purged.Purged < messages {
		t.Fatalf("%d were purged", purged.Purged)
	}
	c.stream("S", "room", func(i *api.StreamInfo) bool {
		return i.Config.Metadata[api.RefusingKey] == "" &&
			c.offer() == nil
	})
}
