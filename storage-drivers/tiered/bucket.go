package tiered

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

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
	errors   uint64
	slow     int // requests in progress that are slow
	patience int // by how many times the timeout of uploads is lengthened
}

func (b *bucket) put(ctx context.Context, key string, data []byte) error {
	return b.do(ctx, putRequest, key, len(data), func(ctx context.Context) error {
		return b.driver.Put(ctx, key, data)
	})
}

func (b *bucket) get(ctx context.Context, key string, offset int64, p []byte) (n int, err error) {
	err = b.do(ctx, getRequest, key, len(p), func(ctx context.Context) error {
		n, err = b.driver.Get(ctx, key, offset, p)
		return err
	})
	return n, err
}

func (b *bucket) delete(ctx context.Context, key string) error {
	return b.do(ctx, deleteRequest, key, 0, func(ctx context.Context) error { return b.driver.Delete(ctx, key) })
}

// do makes a request. Its error is object.ErrNotFound, that of ctx, or wraps storage.ErrRemote.
func (b *bucket) do(ctx context.Context, kind request, key string, size int, call func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	timeout := b.timeout + time.Duration(size)*time.Second/minRate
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
	b.setFailureLocked(kind, err)
}

// forget ends the report of a failed upload or deletion that is no longer needed, and resets the timeout.
func (b *bucket) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.patience = 0
	b.setFailureLocked(putRequest, nil)
	b.setFailureLocked(deleteRequest, nil)
}

// setFailureLocked logs the start and the end of an outage.
func (b *bucket) setFailureLocked(kind request, err error) {
	before := b.failureLocked()
	b.failures[kind] = err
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
	return nil
}

// readsFail reports whether the latest download has failed.
func (b *bucket) readsFail() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.failures[getRequest] != nil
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
