package tiered

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/mistake"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
)

const (
	// minRate is the speed, in bytes per second, at which a transfer still ends within its timeout.
	minRate = 2 << 20
	// maxPatience is the largest factor by which uploads that time out lengthen the timeout of the next.
	maxPatience = 16
	// slowPart is the ratio of a request's timeout to the time from which it is reported as slow.
	slowPart = 4
	// readBackSpan is the most bytes of an upload that one request reads back.
	readBackSpan = 8 << 20
)

var errSlow = errors.New("the object store is slow: a request has used a quarter of its timeout")

// request is a kind of request.
type request int

const (
	putRequest request = iota
	getRequest
	deleteRequest
	requestKinds
)

func (r request) String() string { return [...]string{"writing", "reading", "deleting"}[r] }

// bucket adds timeouts, counters and a record of failures to an object driver's bucket. It is safe for concurrent use.
type bucket struct {
	driver  object.Bucket
	timeout time.Duration
	log     *slog.Logger

	mu       sync.Mutex
	requests [requestKinds]uint64
	bytes    [requestKinds]uint64
	failures [requestKinds]error // of the latest request of each kind
	mismatch error               // why this is not the store's bucket; see store.checkBucket
	errors   uint64
	slow     int // requests in progress that are slow
	patience int // by how many times the timeout of uploads is lengthened
}

// put uploads an object and reads it back. The answer to the upload proves nothing, since a proxy may have given it.
func (b *bucket) put(ctx context.Context, key string, data []byte) error {
	return b.do(ctx, putRequest, key, len(data), func(ctx context.Context) error {
		if err := b.driver.Put(ctx, key, data); err != nil || mistake.TrustsUpload.Planted() {
			return err
		}
		return b.readBack(ctx, key, data)
	})
}

func (b *bucket) readBack(ctx context.Context, key string, data []byte) error {
	buffer := spanBuffer(min(len(data), readBackSpan))
	defer spanBuffers.Put(buffer)
	for offset := 0; offset < len(data); offset += readBackSpan {
		want := data[offset:min(offset+readBackSpan, len(data))]
		got := (*buffer)[:len(want)]
		n, err := b.driver.Get(ctx, key, int64(offset), got)
		if err != nil {
			return fmt.Errorf("the upload was acknowledged, but cannot be read back: %w", err)
		}
		if !bytes.Equal(got[:n], want) {
			return errors.New("the upload was acknowledged, but the object has other contents")
		}
	}
	return nil
}

func (b *bucket) get(ctx context.Context, key string, offset int64, p []byte) (n int, err error) {
	err = b.do(ctx, getRequest, key, len(p), func(ctx context.Context) error {
		n, err = b.driver.Get(ctx, key, offset, p)
		return err
	})
	return n, err
}

// delete deletes an object and verifies that it is gone. Once its key is forgotten, nothing would delete it again.
func (b *bucket) delete(ctx context.Context, key string) error {
	return b.do(ctx, deleteRequest, key, 0, func(ctx context.Context) error {
		if err := b.driver.Delete(ctx, key); err != nil {
			return err
		}
		_, err := b.driver.Get(ctx, key, 0, make([]byte, 1))
		if errors.Is(err, object.ErrNotFound) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("the deletion was acknowledged, but cannot be verified: %w", err)
		}
		return errors.New("the deletion was acknowledged, but the object is still there")
	})
}

// do makes a request. Its error is object.ErrNotFound, that of ctx, or wraps storage.ErrRemote.
func (b *bucket) do(ctx context.Context, kind request, key string, size int, call func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	transfer := time.Duration(size) * time.Second / minRate
	if kind == putRequest {
		transfer *= 2 // it is read back
	}
	timeout := b.timeout + transfer
	watch := time.AfterFunc(timeout/slowPart, func() { b.addSlow(1) })
	b.mu.Lock()
	b.requests[kind]++
	if kind == putRequest {
		timeout += timeout * time.Duration(b.patience)
	}
	b.mu.Unlock()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := call(limited)
	if !watch.Stop() {
		b.addSlow(-1)
	}
	timedOut := err != nil && limited.Err() != nil
	switch {
	case err == nil:
		b.record(kind, size, nil, false)
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case kind == getRequest && errors.Is(err, object.ErrNotFound):
		b.record(kind, 0, nil, false)
		return object.ErrNotFound
	case timedOut:
		timeout = timeout.Round(time.Millisecond)
		err = fmt.Errorf("%w: %v %s: no answer within %v", storage.ErrRemote, kind, key, timeout)
	default: // not wrapped, so that nothing in it passes for damage or for a canceled context
		err = fmt.Errorf("%w: %v %s: %v", storage.ErrRemote, kind, key, err)
	}
	b.record(kind, 0, err, timedOut)
	return err
}

func (b *bucket) addSlow(n int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slow += n
}

// record notes the result of a request.
func (b *bucket) record(kind request, size int, err error, timedOut bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.bytes[kind] += uint64(size)
	if err != nil {
		b.errors++
	}
	if kind == putRequest && timedOut {
		b.patience = min(b.patience+1, maxPatience)
	}
	b.setFailureLocked(&b.failures[kind], err)
}

// forget ends the report of a failed upload or deletion that is no longer needed, and resets the timeout.
func (b *bucket) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.patience = 0
	b.setFailureLocked(&b.failures[putRequest], nil)
	b.setFailureLocked(&b.failures[deleteRequest], nil)
}

func (b *bucket) setMismatch(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setFailureLocked(&b.mismatch, err)
}

// setFailureLocked logs the start and the end of an outage.
func (b *bucket) setFailureLocked(failure *error, err error) {
	before := b.failureLocked()
	*failure = err
	switch after := b.failureLocked(); {
	case before == nil && after != nil:
		b.log.Error("The object store has failed; uploads wait, and old messages may be unreadable", "error", after)
	case before != nil && after == nil:
		b.log.Info("The object store works again")
	}
}

func (b *bucket) failureLocked() error {
	for _, err := range b.failures {
		if err != nil {
			return err
		}
	}
	return b.mismatch
}

// readsFail reports whether the latest download has failed, or came from the wrong bucket.
func (b *bucket) readsFail() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures[getRequest] != nil || b.mismatch != nil
}

func (b *bucket) fails() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failureLocked() != nil
}

func (b *bucket) status() storage.RemoteStatus {
	b.mu.Lock()
	defer b.mu.Unlock()
	status := storage.RemoteStatus{
		Failure: b.failureLocked(), Errors: b.errors,
		Puts: b.requests[putRequest], Gets: b.requests[getRequest], Deletes: b.requests[deleteRequest],
		Uploaded: b.bytes[putRequest], Downloaded: b.bytes[getRequest],
	}
	if status.Failure == nil && b.slow > 0 {
		status.Failure = errSlow
	}
	return status
}
