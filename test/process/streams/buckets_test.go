//go:build integration

package streams

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// library is the API of the client library, with a time in which all is done.
func library(t *testing.T, c *client) (context.Context, jetstream.JetStream) {
	t.Helper()
	js, err := jetstream.New(c.Conn, jetstream.WithDefaultTimeout(natsgo.Patience))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*natsgo.Patience)
	t.Cleanup(cancel)
	return ctx, js
}

// must(call())(t) is what a call returned, unless that was an error.
func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestKeyValue(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #130 key-value operations of stock clients", func(t *testing.T) {
		ctx, js := library(t, c)
		create := func() (jetstream.KeyValue, error) {
			return js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "b", History: 3, LimitMarkerTTL: time.Second})
		}
		must(create())(t)
		kv := must(create())(t)
		watch := must(kv.WatchAll(ctx))(t)
		if first := <-watch.Updates(); first != nil {
			t.Errorf("an empty bucket has %v", first)
		}
		for i, value := range []string{"1", "2", "3", "4"} {
			if revision := must(kv.PutString(ctx, "a.x", value))(t); revision != uint64(i+1) {
				t.Errorf("revision %d", revision)
			}
		}
		must(kv.PutString(ctx, "b", "b"))(t)
		if e := must(kv.Get(ctx, "a.x"))(t); string(e.Value()) != "4" || e.Revision() != 4 {
			t.Errorf("%+v", e)
		}
		if e := must(kv.GetRevision(ctx, "a.x", 2))(t); string(e.Value()) != "2" {
			t.Errorf("%+v", e)
		}
		if history := must(kv.History(ctx, "a.x"))(t); len(history) != 3 || string(history[0].Value()) != "2" {
			t.Errorf("history %v", history)
		}
		must(kv.Update(ctx, "b", []byte("bb"), 5))(t)
		must(kv.Create(ctx, "c", []byte("c")))(t)
		keys := must(kv.Keys(ctx))(t)
		if slices.Sort(keys); !slices.Equal(keys, []string{"a.x", "b", "c"}) {
			t.Errorf("keys %v", keys)
		}
		check(t, kv.Delete(ctx, "b"))
		if _, err := kv.Get(ctx, "b"); !errors.Is(err, jetstream.ErrKeyNotFound) {
			t.Error(err)
		}
		must(kv.Create(ctx, "b", []byte("again")))(t)
		check(t, kv.Purge(ctx, "a.x"))
		if history := must(kv.History(ctx, "a.x"))(t); len(history) != 1 || history[0].Operation() != jetstream.KeyValuePurge {
			t.Errorf("history %v", history)
		}
		check(t, kv.PurgeDeletes(ctx, jetstream.DeleteMarkersOlderThan(-1)))
		if status := must(kv.Status(ctx))(t); status.Values() != 4 || status.Bucket() != "b" {
			t.Errorf("%d values", status.Values())
		}
		must(kv.Create(ctx, "short", []byte("x"), jetstream.KeyTTL(time.Second)))(t)
		seen := 0
		for update := range watch.Updates() {
			seen++
			if update.Key() == "short" && update.Operation() == jetstream.KeyValuePurge {
				break // the marker that expiry left
			}
		}
		if seen < 12 {
			t.Errorf("%d updates were seen", seen)
		}
		check(t, watch.Stop())
		if names := bucketNames(js.KeyValueStoreNames(ctx)); !slices.Equal(names, []string{"b"}) {
			t.Errorf("buckets %v", names)
		}
		check(t, js.DeleteKeyValue(ctx, "b"))
	})
	t.Run("spec 05 #131 key-value conflicts give 10071", func(t *testing.T) {
		ctx, js := library(t, c)
		kv := must(js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "k"}))(t)
		must(kv.Create(ctx, "a", nil))(t)
		if _, err := kv.Create(ctx, "a", nil); !errors.Is(err, jetstream.ErrKeyExists) {
			t.Error(err)
		}
		var refused *jetstream.APIError
		if _, err := kv.Update(ctx, "a", nil, 7); !errors.As(err, &refused) || refused.ErrorCode != jetstream.JSErrCodeStreamWrongLastSequence {
			t.Error(err)
		}
	})
}

func TestObjectStore(t *testing.T) {
	t.Parallel()
	c := serve(t)
	t.Run("spec 05 #132 object store operations of stock clients", func(t *testing.T) {
		ctx, js := library(t, c)
		store := must(js.CreateObjectStore(ctx, jetstream.ObjectStoreConfig{Bucket: "o"}))(t)
		content := make([]byte, 1<<20+17)
		for i := range content {
			content[i] = byte(i * i >> 3)
		}
		put := must(store.Put(ctx, jetstream.ObjectMeta{Name: "big", Description: "d"}, bytes.NewReader(content)))(t)
		if put.Size != uint64(len(content)) || put.Chunks != 9 {
			t.Errorf("%+v", put)
		}
		got := must(store.Get(ctx, "big"))(t)
		if read := must(io.ReadAll(got))(t); sha256.Sum256(read) != sha256.Sum256(content) {
			t.Errorf("%d bytes are other ones", len(read))
		}
		must(store.PutString(ctx, "small", "s"))(t)
		must(store.PutString(ctx, "small", "t"))(t)
		if text := must(store.GetString(ctx, "small"))(t); text != "t" {
			t.Error(text)
		}
		info := must(store.GetInfo(ctx, "big"))(t)
		must(store.AddLink(ctx, "alias", info))(t)
		if linked := must(store.GetBytes(ctx, "alias"))(t); len(linked) != len(content) {
			t.Errorf("%d bytes behind the link", len(linked))
		}
		if all := must(store.List(ctx))(t); len(all) != 3 {
			t.Errorf("%d objects", len(all))
		}
		check(t, store.Delete(ctx, "big"))
		if _, err := store.Get(ctx, "big"); !errors.Is(err, jetstream.ErrObjectNotFound) {
			t.Error(err)
		}
		check(t, store.Seal(ctx))
		if _, err := store.PutString(ctx, "late", "x"); err == nil {
			t.Error("a sealed store took an object")
		}
	})
}

func bucketNames(l jetstream.KeyValueNamesLister) (names []string) {
	for name := range l.Name() {
		names = append(names, name)
	}
	return names
}
