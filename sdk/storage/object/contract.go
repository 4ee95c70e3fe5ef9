package object

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// ErrNotFound means that the bucket works and has no object with the key. The caller reports the object as missing, so
// a driver must not return it for a missing bucket, a denied request or any other failure.
var ErrNotFound = errors.New("no such object")

// Driver opens buckets. It is safe for concurrent use.
type Driver interface {
	Describe() Description
	// Open must not wait for the object store, nor fail because that is down. If storage.ExistingRequired(ctx), the
	// caller has objects in the bucket, and the driver must not create an empty one in its place.
	Open(ctx context.Context, settings *option.Settings, h host.Host) (Bucket, error)
}

// Description describes a driver.
type Description struct {
	Name    string        // the name in the configuration, in lower case
	Options *option.Table // must not have the options driver, prefix and timeout, which every objects block has
}

// Bucket is an open object store. All methods except Close may be called concurrently, and must return soon after their
// context ends. The caller retries what fails.
//
// A key consists of segments that are separated by slashes. A segment has letters, digits and the characters "-_.", and
// does not begin with a dot.
type Bucket interface {
	// Put creates or replaces an object, atomically. After a nil result the object is durable and Get returns it: the
	// caller reads it back, and removes its only other copy. After an error the object may or may not exist. Put does
	// not keep data.
	Put(ctx context.Context, key string, data []byte) error
	// Get fills p, which is not empty, with the bytes of an object from an offset, and returns their number. That is
	// less than len(p) only if the object ends; an interrupted transfer is an error.
	Get(ctx context.Context, key string, offset int64, p []byte) (int, error)
	// Delete removes an object, and whatever an interrupted Put of it has left. A missing object is no error.
	Delete(ctx context.Context, key string) error
	Close() error
}
