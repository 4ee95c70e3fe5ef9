package rollout

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

const (
	// recordPrefix begins the keys of the documents that hold records.
	recordPrefix = "deployment/"
	// chunkSize is the size of the records in a module's log, and of the pieces in which servers fetch it.
	chunkSize = 256 << 10
	// The ID of a module's log is moduleMagic, the start of its digest and moduleTag. No log of a stream ends so.
	moduleMagic, moduleTag = "mod", 'M'
	busyDelay              = 5 * time.Millisecond
)

var (
	errNoStore  = errors.New("the server has no persistent store for deployments")
	errNoModule = errors.New("the module is not stored")
	// errUnconfirmed marks a write that the store has accepted, and may have applied or may still apply.
	errUnconfirmed = errors.New("the store has not confirmed the write")
)

// Store is a store that can hold deployments.
type Store struct {
	*store.Store
	// Catalogue lists the store's logs. It is nil for a store that is not listed.
	Catalogue *store.Catalogue
	// Preferred is set if deployments may be moved to the store.
	Preferred bool
}

// localStore holds this server's records as documents, and each module as a log.
type localStore struct {
	candidates func() []Store

	mu   wait.Mutex // held during each operation
	home string     // the name of the store in which records were found or written
}

// session is one operation on the store. It ends at the first failed batch.
type session struct {
	*store.Session
	catalogue     *store.Catalogue
	name          string
	epoch, number uint64
}

func withSession(ctx context.Context, s Store, do func(*session) error) error {
	opened, opening := s.Session()
	err := do(&session{Session: opened, catalogue: s.Catalogue, name: s.Name(), epoch: opening.Epoch})
	_, _ = opened.Close(ctx) // every batch has been waited for
	return err
}

// use runs an operation on the store that has the records, or else on the preferred one.
func (l *localStore) use(ctx context.Context, do func(*session) error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	candidates := l.candidates()
	if len(candidates) == 0 {
		return errNoStore
	}
	home := candidates[max(slices.IndexFunc(candidates, func(s Store) bool { return s.Name() == l.home }), 0)]
	l.home = home.Name()
	return withSession(ctx, home, do)
}

func (s *session) write(ctx context.Context, ops ...storage.Op) error {
	s.number++
	done := make(chan error, 1)
	for {
		err := s.Submit(&storage.Batch{Epoch: s.epoch, Number: s.number, Ops: ops}, func(err error) { done <- err })
		if err == nil {
			break
		}
		if !errors.Is(err, storage.ErrBusy) || !wait.Sleep(ctx, busyDelay) {
			return err
		}
	}
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err == nil || errors.As(err, new(*storage.RefusedError)) {
		return err
	}
	return fmt.Errorf("%w: %w", errUnconfirmed, err)
}

func (s *session) records(ctx context.Context) (all []*committed, err error) {
	err = s.eachRecord(ctx, recordPrefix, func(_ []byte, c *committed) { all = append(all, c) })
	return all, err
}

// eachRecord visits the records in the documents whose keys have a prefix.
func (s *session) eachRecord(ctx context.Context, prefix string, visit func(key []byte, c *committed)) error {
	const page = 64
	for from := []byte(prefix); ; {
		documents, err := s.Documents(ctx, from, []byte(prefix+"\xff"), page)
		if err != nil {
			return err
		}
		for _, d := range documents {
			c, err := decodeCommitted(d.Value)
			if err != nil {
				return err
			}
			visit(d.Key, c)
			from = append(slices.Clone(d.Key), 0)
		}
		if len(documents) < page {
			return nil
		}
	}
}

// putRecord has a time limit of its own, because a reload waits for the lock that it holds.
func (l *localStore) putRecord(ctx context.Context, c *committed) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return l.use(ctx, func(s *session) error { return s.putRecord(ctx, c) })
}

func (s *session) putRecord(ctx context.Context, c *committed) error {
	if c.needsMarker() {
		if err := s.putMarker(ctx); err != nil {
			return err
		}
	}
	document := storage.Document{Key: []byte(recordPrefix + c.Key()), Value: encode(c), Revision: 1}
	return s.write(ctx, storage.Op{Kind: storage.Put, Document: document})
}

func (l *localStore) deleteRecord(ctx context.Context, key string) error {
	return l.use(ctx, func(s *session) error { return s.deleteRecord(ctx, key) })
}

func (s *session) deleteRecord(ctx context.Context, key string) error {
	return s.write(ctx, storage.Op{Kind: storage.Delete, Document: storage.Document{Key: []byte(recordPrefix + key)}})
}

func moduleLog(digest string) (id storage.LogID) {
	sum, _ := hex.DecodeString(strings.TrimPrefix(digest, api.DigestPrefix)) // a wrong digest fails its verification
	copy(id[:], moduleMagic)
	copy(id[len(moduleMagic):], sum)
	id[len(id)-1] = moduleTag
	return id
}

// module returns a stored module after verifying its digest.
func (l *localStore) module(ctx context.Context, digest string) (module []byte, err error) {
	err = l.use(ctx, func(s *session) (err error) {
		module, err = s.module(ctx, digest)
		return err
	})
	return module, err
}

func (s *session) module(ctx context.Context, digest string) ([]byte, error) {
	module, err := s.read(ctx, moduleLog(digest), storage.Range{First: 1})
	if err == nil && api.Digest(module) != digest {
		return nil, errors.New("the stored module is incomplete")
	}
	return module, err
}

// chunk returns one piece of a stored module.
func (l *localStore) chunk(ctx context.Context, digest string, index uint64) (chunk []byte, err error) {
	err = l.use(ctx, func(s *session) (err error) {
		chunk, err = s.read(ctx, moduleLog(digest), storage.Range{First: index + 1, Last: index + 1})
		return err
	})
	return chunk, err
}

func (s *session) read(ctx context.Context, id storage.LogID, r storage.Range) (data []byte, err error) {
	err = storage.EachRecord(ctx, s, id, r, func(records []storage.Record) error {
		for i := range records {
			data = append(data, records[i].Payload...)
		}
		return nil
	})
	if errors.Is(err, storage.ErrNoLog) {
		return nil, errNoModule
	}
	return data, err
}

// putModule stores a module, unless an intact copy is there.
func (l *localStore) putModule(ctx context.Context, digest string, module []byte) error {
	return l.use(ctx, func(s *session) error { return s.putModule(ctx, digest, module) })
}

func (s *session) putModule(ctx context.Context, digest string, module []byte) error {
	id := moduleLog(digest)
	switch _, err := s.module(ctx, digest); {
	case err == nil:
		return nil
	case !errors.Is(err, errNoModule):
		if err := s.write(ctx, storage.Op{Kind: storage.Drop, Log: id}); err != nil {
			return err
		}
	}
	if s.catalogue != nil {
		if err := s.catalogue.Place(id, s.name, store.ModuleLabel); err != nil {
			return err
		}
	}
	ops := []storage.Op{{Kind: storage.Create, Log: id, Label: store.ModuleLabel}}
	var seq uint64
	for part := range slices.Chunk(module, 16*chunkSize) {
		var records []storage.Record
		for chunk := range slices.Chunk(part, chunkSize) {
			seq++
			records = append(records, storage.Record{Seq: seq, Time: time.Now().UnixNano(), Payload: chunk})
		}
		ops = append(ops, storage.Op{Kind: storage.Append, Log: id, Records: records})
		if err := s.write(ctx, ops...); err != nil {
			return err
		}
		ops = nil
	}
	return nil
}

// modules returns the logs of the stored modules. It leaves out those that cannot be listed.
func (l *localStore) modules(ctx context.Context) (logs []storage.LogID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, candidate := range l.candidates() {
		_ = withSession(ctx, candidate, func(s *session) error {
			found, err := s.modules(ctx)
			logs = append(logs, found...)
			return err
		})
	}
	return logs
}

func (s *session) modules(ctx context.Context) (logs []storage.LogID, err error) {
	const page = 64
	var from storage.LogID
	copy(from[:], moduleMagic)
	for {
		listed, err := s.Logs(ctx, from, page)
		if err != nil {
			return logs, err
		}
		for _, log := range listed {
			if string(log.ID[:len(moduleMagic)]) != moduleMagic {
				return logs, nil
			}
			if log.ID[len(from)-1] == moduleTag && !slices.Contains(logs, log.ID) {
				logs = append(logs, log.ID)
			}
			from = log.ID
		}
		if len(listed) < page {
			return logs, nil
		}
	}
}

// collect deletes the modules that are not in use. It calls inUse while no module can be stored.
func (l *localStore) collect(ctx context.Context, inUse func() map[storage.LogID]bool) error {
	return l.use(ctx, func(s *session) error { return s.dropModules(ctx, inUse()) })
}

func (s *session) dropModules(ctx context.Context, except map[storage.LogID]bool) error {
	stored, err := s.modules(ctx)
	if err != nil {
		return err
	}
	for _, id := range slices.DeleteFunc(stored, func(id storage.LogID) bool { return except[id] }) {
		err := s.write(ctx, storage.Op{Kind: storage.Drop, Log: id})
		if err == nil && s.catalogue != nil {
			if where, _ := s.catalogue.Where(id); where == s.name {
				err = s.catalogue.Forget(id)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
