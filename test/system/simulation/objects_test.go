//go:build simulation

package simulation

import (
	"bytes"
	"context"
	"errors"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage/object"
)

// objectFault is a way in which the object service misbehaves.
type objectFault string

const (
	objectsWork    objectFault = ""
	objectsSlow    objectFault = "objects slow"
	objectsAway    objectFault = "objects away"    // requests fail or hang, and writes may still take effect
	objectsAbsent  objectFault = "objects absent"  // only the owner objects are found
	objectsDiscard objectFault = "uploads dropped" // writes are acknowledged without effect
	objectsProxy   objectFault = "proxy page"      // likewise, and reads return a page of text
)

// objectService is the object store that all servers share.
type objectService struct {
	dice        dice
	uploadDelay atomic.Int64 // a time.Duration that each Put takes longer

	mu            sync.Mutex
	bucket, other map[string][]byte
	fault         objectFault
}

func newObjectService(d dice) *objectService {
	return &objectService{dice: d, bucket: make(map[string][]byte), other: make(map[string][]byte)}
}

// change replaces one fault with another, and reports whether the first was in effect.
func (o *objectService) change(from, to objectFault) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.fault != from {
		return false
	}
	o.fault = to
	return true
}

func (o *objectService) latency() time.Duration {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.fault == objectsSlow || o.fault == objectsAway {
		return between(o.dice, 50*time.Millisecond, 20*time.Second)
	}
	return between(o.dice, time.Millisecond, 20*time.Millisecond)
}

// objectClient is the object driver of one process, and its bucket.
type objectClient struct {
	*objectService
	process *process
}

var errObjectsAway = errors.New("503 service unavailable")

func (objectClient) Describe() object.Description {
	return object.Description{Name: "simulated", Options: option.NewTable()}
}

func (c objectClient) Open(context.Context, *option.Settings, host.Host) (object.Bucket, error) {
	return c, nil
}

func (objectClient) Close() error { return nil }

// request calls serve with the objects that a request reaches.
func (c objectClient) request(ctx context.Context, serve func(map[string][]byte) error) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(c.latency()):
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.process.killed.Load(), c.fault == objectsAway && c.dice.chance(0.5):
		return errObjectsAway
	case c.process.wrongBucket:
		return serve(c.other)
	case c.fault == objectsAway:
		_ = serve(c.bucket) // the answer is lost
		return errObjectsAway
	}
	return serve(c.bucket)
}

func (c objectClient) write(ctx context.Context, change func(map[string][]byte)) error {
	return c.request(ctx, func(objects map[string][]byte) error {
		if c.fault != objectsDiscard && c.fault != objectsProxy {
			change(objects)
		}
		return nil
	})
}

func (c objectClient) Put(ctx context.Context, key string, data []byte) error {
	time.Sleep(time.Duration(c.uploadDelay.Load()))
	return c.write(ctx, func(objects map[string][]byte) { objects[key] = bytes.Clone(data) })
}

func (c objectClient) Delete(ctx context.Context, key string) error {
	return c.write(ctx, func(objects map[string][]byte) { delete(objects, key) })
}

func (c objectClient) Get(ctx context.Context, key string, offset int64, p []byte) (n int, err error) {
	err = c.request(ctx, func(objects map[string][]byte) error {
		data, found := objects[key]
		switch {
		case c.fault == objectsProxy:
			n = copy(p, "<html>Down for maintenance</html>")
		case !found, c.fault == objectsAbsent && path.Base(key) != "owner":
			return object.ErrNotFound
		default:
			n = copy(p, data[min(offset, int64(len(data))):])
		}
		return nil
	})
	return n, err
}
