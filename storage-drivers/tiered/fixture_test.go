package tiered

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
)

// eager makes the worker act at once, on tiny blocks and extents.
var eager = tuning{tick: 2 * time.Millisecond, blockSize: 300, extentRecords: 12, foldBytes: 200}

func everyLog(storage.LogID) bool { return true }

// fakeBucket is an object driver and its one bucket, in memory.
type fakeBucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	counts  [requestKinds]int
	// before and after run around a request, without the lock, and may fail it.
	before, after func(ctx context.Context, kind request, key string) error
}

func newFakeBucket() *fakeBucket { return &fakeBucket{objects: map[string][]byte{}} }

func (b *fakeBucket) Describe() object.Description {
	return object.Description{Name: "fake", Options: option.NewTable()}
}

func (b *fakeBucket) Open(context.Context, *option.Settings, host.Host) (object.Bucket, error) {
	return b, nil
}
func (b *fakeBucket) Close() error { return nil }

func (b *fakeBucket) locked(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

func (b *fakeBucket) serve(ctx context.Context, kind request, key string, do func()) error {
	b.mu.Lock()
	b.counts[kind]++
	before, after := b.before, b.after
	b.mu.Unlock()
	if before != nil {
		if err := before(ctx, kind, key); err != nil {
			return err
		}
	}
	b.locked(do)
	if after != nil {
		return after(ctx, kind, key)
	}
	return nil
}

func (b *fakeBucket) Put(ctx context.Context, key string, data []byte) error {
	return b.serve(ctx, putRequest, key, func() { b.objects[key] = bytes.Clone(data) })
}

func (b *fakeBucket) Get(ctx context.Context, key string, offset int64, p []byte) (n int, err error) {
	missing := object.ErrNotFound
	err = b.serve(ctx, getRequest, key, func() {
		if data, ok := b.objects[key]; ok {
			n = copy(p, data[min(int(offset), len(data)):])
			missing = nil
		}
	})
	if err != nil {
		return 0, err
	}
	return n, missing
}

func (b *fakeBucket) Delete(ctx context.Context, key string) error {
	return b.serve(ctx, deleteRequest, key, func() { delete(b.objects, key) })
}

func (b *fakeBucket) intercept(before func(ctx context.Context, kind request, key string) error) {
	b.locked(func() { b.before = before })
}

var errRefused = errors.New("connection refused")

func refuse(context.Context, request, string) error { return errRefused }

func (b *fakeBucket) snapshot() (objects map[string][]byte) {
	b.locked(func() { objects = maps.Clone(b.objects) })
	return objects
}

// keys lists the objects with records under a prefix.
func (b *fakeBucket) keys(prefix string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(b.snapshot())), func(key string) bool {
		return !strings.HasPrefix(key, prefix) || isOwner(key)
	})
}

// isOwner reports whether an object is about the ownership of others, and holds no records.
func isOwner(key string) bool {
	return strings.HasSuffix(key, ownerName) || strings.HasSuffix(key, leaseKey(""))
}

func (b *fakeBucket) holds(text []byte) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(b.snapshot())), func(data []byte) bool {
		return bytes.Contains(data, text)
	})
}

func (b *fakeBucket) count(kind request) (n int) {
	b.locked(func() { n = b.counts[kind] })
	return n
}

// rig is a store and a model of its contents. Unless it is on a real directory, it can run on virtual time.
type rig struct {
	*store
	t        *testing.T
	driver   *Driver
	objects  *fakeBucket
	dir      string
	settings string // besides local and objects
	syncMode string
	sizes    string // of the local store
	model    *storagetest.Model
	opening  storage.Opening
	number   uint64
}

func newRig(t *testing.T, settings string, prepare ...func(*rig)) *rig {
	r := &rig{
		t: t, objects: newFakeBucket(), dir: "unused", settings: settings, syncMode: "always",
		sizes: `"journal_size": "256KB", "segment_size": "64KB"`, model: storagetest.NewModel(),
	}
	r.useDisk(file.Driver{Disk: faulty.New()})
	for _, p := range prepare {
		p(r)
	}
	r.open()
	return r
}

func (r *rig) useDisk(local file.Driver) {
	r.driver = New([]storage.Driver{local}, r.objects)
	r.driver.tuning.blockSize = 2 << 10
}

// onDirectory prepares a rig that runs on real files and real time.
func onDirectory(dir string) func(*rig) {
	return func(r *rig) {
		r.dir = dir
		r.useDisk(file.Driver{})
		r.driver.tuning = eager
	}
}

func (r *rig) parsedSettings() *option.Settings {
	r.t.Helper()
	text := fmt.Sprintf(`{"local": {"driver": "file", "dir": %q, %s, "sync": %q},
		"objects": {"driver": "fake"}, %s}`, filepath.ToSlash(r.dir), r.sizes, r.syncMode, r.settings)
	settings, err := conformance.Settings(r.t, r.driver.Describe().Options, text)
	r.check(err)
	return settings
}

func (r *rig) open() {
	r.t.Helper()
	opened, opening, err := r.driver.Open(context.Background(), r.parsedSettings(), new(conformance.Host))
	r.check(err)
	r.store = opened.(*store)
	r.opening = opening
	r.number = 0
	r.t.Cleanup(r.close)
}

func (r *rig) close() {
	if r.store != nil {
		_, err := r.Close(context.Background())
		r.store = nil
		r.check(err)
	}
}

func (r *rig) restart() {
	r.close()
	r.open()
}

func (r *rig) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) apply(ops ...storage.Op) {
	r.t.Helper()
	r.number++
	batch := &storage.Batch{Epoch: r.opening.Epoch, Number: r.number, Ops: ops}
	done := make(chan error, 1)
	r.check(r.Submit(batch, func(err error) { done <- err }))
	r.check(<-done)
	r.check(r.model.Apply(batch, storage.Limits{}))
}

func logID(n int) storage.LogID { return storage.LogID{0: byte(n >> 8), 1: byte(n), 15: 1} }

var logA, logB = logID(1), logID(2)

// payload returns 200 bytes that do not compress, so that they can be found in an object.
func payload(log storage.LogID, seq uint64) []byte {
	var b []byte
	for i := 0; len(b) < 200; i++ {
		sum := sha256.Sum256(fmt.Append(nil, log, seq, i))
		b = append(b, sum[:25]...)
	}
	return b
}

// appendOps returns the operations that add n records to a log, and create it if necessary.
func (r *rig) appendOps(log storage.LogID, n int) (ops []storage.Op) {
	last := uint64(0)
	if l := r.model.Logs[log]; l != nil {
		last = l.Last
	} else {
		ops = append(ops, storage.Op{Kind: storage.Create, Log: log})
	}
	op := storage.Op{Kind: storage.Append, Log: log}
	for seq := last + 1; seq <= last+uint64(n); seq++ {
		record := storage.Record{Seq: seq, Time: time.Now().UnixNano(), Payload: payload(log, seq)}
		record.Sum = storage.RecordSum(&record)
		op.Records = append(op.Records, record)
	}
	return append(ops, op)
}

func (r *rig) fill(log storage.LogID, n int) { r.apply(r.appendOps(log, n)...) }

func (r *rig) verify() {
	r.t.Helper()
	r.check(r.model.Compare(context.Background(), r))
}

func (r *rig) held() uint64 {
	records, _ := r.Held()
	return records
}

func (r *rig) await(what string, holds func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(10 * time.Minute); !holds(); time.Sleep(r.tick / 2) {
		if time.Now().After(deadline) {
			r.t.Fatalf("waiting for %s: status %+v", what, r.Status())
		}
	}
}

// awaitUploads waits until the worker has nothing more to upload.
func (r *rig) awaitUploads() {
	r.t.Helper()
	r.await("uploads", func() bool {
		_, total, err := newWorker(r.store).candidates(context.Background())
		return err == nil && total <= r.keepSize()
	})
}

func (r *rig) readOne(log storage.LogID, seq uint64) error {
	q := storage.Query{Log: log, From: seq, To: seq, Fields: storage.AllFields}
	return r.Read(context.Background(), &q, new(storage.Frame))
}

func (r *rig) scrub() (damage []storage.Damage) {
	r.t.Helper()
	for cursor := []byte(nil); ; {
		slice, err := r.Check(context.Background(), cursor, 8<<10)
		r.check(err)
		damage = append(damage, slice.Damage...)
		cursor = slice.Cursor
		if cursor == nil {
			return damage
		}
	}
}

func remove(log storage.LogID, first, last uint64) storage.Op {
	return storage.Op{Kind: storage.Remove, Log: log, Ranges: []storage.Range{{First: first, Last: last}}}
}

func erase(log storage.LogID, seq uint64) storage.Op {
	op := remove(log, seq, seq)
	op.Erase = true
	return op
}
