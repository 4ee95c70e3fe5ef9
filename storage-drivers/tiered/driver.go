package tiered

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/object"
)

// Name is the driver's name in the configuration.
const Name = "tiered"

// Driver opens stores that keep old records in an object store.
type Driver struct {
	// Movable reports whether the old records of a log go to objects. New sets it to select the logs of messages.
	Movable func(storage.LogID) bool

	description   storage.Description
	buckets       []object.Driver
	localOption   *option.Of[localStore]
	objectsOption *option.Of[nested]
	tuning        tuning
	mountOf       func(path string) string // tests replace it
}

// holdsMessages reports whether a log holds the messages of a stream. Labels cannot tell, as sealed stores have none.
func holdsMessages(id storage.LogID) bool { return id[len(id)-1] == 1 }

// New returns the driver. A store's local block can name any of the given storage drivers that is persistent, local and
// exclusive, and its objects block any of the object drivers.
func New(drivers []storage.Driver, objects ...object.Driver) *Driver {
	const needed = storage.Persistent | storage.Exclusive | storage.Local
	var locals []storage.Driver
	var localChoices, objectChoices []alternative
	var limits storage.Limits
	for _, driver := range drivers {
		if d := driver.Describe(); d.Capabilities&needed == needed && d.Name != Name {
			locals = append(locals, driver)
			localChoices = append(localChoices, alternative{d.Name, d.Options})
			limits = lowestLimits(limits, d.Limits)
		}
	}
	for _, driver := range objects {
		d := driver.Describe()
		objectChoices = append(objectChoices, alternative{d.Name, d.Options})
	}
	readLocal, localFields := nestedReader(localChoices)
	readObjects, objectFields := nestedReader(objectChoices, prefixOption, timeoutOption)
	d := &Driver{Movable: holdsMessages, buckets: objects, tuning: defaultTuning, mountOf: mountOf}
	d.localOption = option.Custom("local", option.TypeBlock, func(n *option.Node) localStore {
		block := readLocal(n)
		if block.settings == nil {
			return localStore{}
		}
		return localStore{locals[block.index], block.settings}
	}).Fields(localFields).Required().Doc("The store that takes all writes and keeps recent messages.")
	d.objectsOption = option.Custom("objects", option.TypeBlock, readObjects).Fields(objectFields).Required().
		Doc("The object store for old messages.")
	d.description = storage.Description{
		Name:    Name,
		Summary: "a local store whose old messages move to an object store",
		Options: option.NewTable(
			keepOption, d.localOption, d.objectsOption, objectSizeOption, cacheOption, cloneGraceOption,
		).Preflight(d.preflight),
		Capabilities: needed | storage.Erases,
		Limits:       withReserve(limits),
	}
	return d
}

// lowest returns the lower of two limits, of which 0 is the highest.
func lowest[T int | int64](a, b T) T {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

func lowestLimits(a, b storage.Limits) storage.Limits {
	return storage.Limits{
		Batch: lowest(a.Batch, b.Batch), Ops: lowest(a.Ops, b.Ops), Record: lowest(a.Record, b.Record),
		Subject: lowest(a.Subject, b.Subject), Header: lowest(a.Header, b.Header),
		Document: lowest(a.Document, b.Document), Key: lowest(a.Key, b.Key), Label: lowest(a.Label, b.Label),
	}
}

// withReserve leaves room for what the driver adds to a batch: a few operations, and a second copy of repaired records.
func withReserve(l storage.Limits) storage.Limits {
	const maxRecord = 256 << 20
	l.Ops -= l.Ops / 2
	l.Batch = l.Batch/2 - l.Batch/32
	l.Record = lowest(lowest(l.Record-l.Record/16, l.Batch), maxRecord)
	return l
}

// Describe returns the driver's name, options, capabilities and limits.
func (d *Driver) Describe() storage.Description { return d.description }

// Open opens the local store. It fails on the wrong bucket, but not if the object store is down.
func (d *Driver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (storage.Store, storage.Opening, error) {
	s := newStore(d, settings, h, storage.SpaceFrom(ctx).Limit)
	local := d.localOption.Get(settings)
	if err := refuseHardLinks(local.path()); err != nil {
		return nil, storage.Opening{}, err
	}
	var opening storage.Opening
	var err error
	s.local, opening, err = local.driver.Open(s.keep.limitWaste(ctx), local.fitted(s.keep.size), h)
	if err != nil {
		return nil, storage.Opening{}, err
	}
	s.syncDelay = local.syncDelay(opening.Class)
	s.place = placeOf(local.path())
	s.mount = d.mountOf(local.path())
	err = s.load(ctx, &opening)
	if err == nil {
		err = s.openBucket(ctx, d, settings)
	}
	if err != nil {
		s.cancelFetches()
		_, closeErr := s.local.Close(context.WithoutCancel(ctx))
		return nil, storage.Opening{}, errors.Join(err, closeErr)
	}
	s.resume(ctx, &opening)
	opening.Remote = s
	return s, opening, nil
}

// credentialReloader is a compiled-in object driver that can change its credentials.
type credentialReloader interface {
	ReloadCredentials(context.Context, *option.Settings) (commit func(), err error)
}

// ReloadCredentials passes a reload on to an object driver that has credentials.
func (s *store) ReloadCredentials(ctx context.Context, settings *option.Settings) (commit func(), err error) {
	reloader, ok := s.bucket.driver.(credentialReloader)
	if !ok {
		return func() {}, nil
	}
	return reloader.ReloadCredentials(ctx, settings.Value("objects").(nested).settings)
}

func (s *store) openBucket(ctx context.Context, d *Driver, settings *option.Settings) error {
	lifetime := s.fetchContext
	if len(s.inventory.logs) > 0 {
		lifetime = storage.RequireExisting(lifetime)
	}
	block := d.objectsOption.Get(settings)
	opened, err := d.buckets[block.index].Open(lifetime, block.settings, s.host)
	if err != nil {
		return fmt.Errorf("opening the object store: %w", err)
	}
	s.bucket = &bucket{driver: opened, timeout: timeoutOption.Get(block.common), log: s.log}
	if prefix := prefixOption.Get(block.common); prefix != "" {
		s.basePrefix = prefix + "/"
	}
	if err := s.refuseWrongBucket(ctx); err != nil {
		reopen := func(ctx context.Context) (object.Bucket, error) {
			return d.buckets[block.index].Open(ctx, block.settings, s.host)
		}
		return errors.Join(&wrongBucketError{err, s.ownerPrefixes()[0] + ownerName, reopen}, opened.Close())
	}
	return nil
}
