package serverbackup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/store/transfer"
)

// Archive describes a backup that has been verified.
type Archive struct {
	// Manifest is empty unless IsServer is set.
	Manifest
	// IsServer is false for the backup of one store. That is the only one of Stores, and has no name.
	IsServer bool
	// Stores are in the order of the manifest's parts.
	Stores []*Store

	accounts extent
}

// LockedError is the error of [Scan] for the backup of a server that is intact, as far as it can be read. Some of its
// parts lack their keys.
type LockedError struct {
	// Rest has the other parts.
	Rest  *Archive
	parts map[string]error
}

func (e *LockedError) Error() string {
	var all []error
	var readable []string
	for _, part := range e.Rest.Parts {
		all = append(all, e.parts[part.Store])
		if e.parts[part.Store] == nil && part.Store != "" {
			readable = append(readable, strconv.Quote(part.Store))
		}
	}
	if len(readable) > 0 {
		all = append(all, fmt.Errorf("without that key, `restore --store NAME` still restores each of: %s",
			strings.Join(readable, ", ")))
	}
	return errors.Join(all...).Error()
}

// Has reports whether the key of a store is missing.
func (e *LockedError) Has(store string) bool { return e.parts[store] != nil }

// Find returns the part of one store. The backup of a single store suits any name.
func (a *Archive) Find(store string) (*Store, error) {
	for _, s := range a.Stores {
		if s.Store == store || !a.IsServer {
			return s, nil
		}
	}
	return nil, a.lacks(store)
}

// Visitors returns the visitor for a store whose backup begins at offset. The manifest may not list that store.
type Visitors func(store string, offset int64) transfer.Visitor

const readBufferSize = 64 << 10

// Scan reads and verifies the backup of a server or a store, once from start to end. visitors may be nil.
func Scan(ctx context.Context, from io.Reader, keys transfer.Keys, visitors Visitors) (*Archive, error) {
	if visitors == nil {
		visitors = func(string, int64) transfer.Visitor { return transfer.Visitor{} }
	}
	buffered := bufio.NewReaderSize(from, readBufferSize)
	start, err := buffered.Peek(signatureSize)
	switch {
	case len(start) == 0 && errors.Is(err, io.EOF):
		return nil, damaged(errors.New("it is empty"))
	case err != nil:
		return nil, cutShortAtEOF(err)
	case string(start) != entrySignature:
		only, err := scanStore(ctx, buffered, Part{}, keys, visitors("", 0))
		if err != nil {
			return nil, err
		}
		only.extent = wholeFile
		return &Archive{Stores: []*Store{only}}, nil
	}
	s := &serverScan{
		from: buffered, entries: make(map[string]*entry), keys: keys, visitors: visitors,
		stores: make(map[string]*Store), incomplete: make(map[string]error), locked: make(map[string]error),
	}
	return s.run(ctx)
}

// serverScan is the state of Scan for the backup of a server.
type serverScan struct {
	splitter
	keys     transfer.Keys
	visitors Visitors
	stores   map[string]*Store
	// incomplete has the errors of the parts that end early. A store that is left out may leave such an entry.
	incomplete map[string]error
	locked     map[string]error // of the parts that lack their keys
	accounts   int
}

func (s *serverScan) run(ctx context.Context) (*Archive, error) {
	for {
		e, err := s.next()
		if err != nil {
			return nil, err
		}
		if e == nil {
			return s.result()
		}
		if err := s.scanEntry(ctx, e); err != nil {
			return nil, err
		}
		if err := e.finish(); err != nil {
			return nil, err
		}
	}
}

func (s *serverScan) scanEntry(ctx context.Context, e *entry) error {
	part, isPart := partOf(e.name)
	switch {
	case e.name == formatEntry:
		line, err := e.keep()
		return cmp.Or(err, checkFormatLine(line))
	case len(s.entries) == 1:
		return damaged(errors.New("it is a ZIP archive of something else"))
	case e.name == manifestEntry:
		_, err := e.keep()
		return err
	case e.name == accountsEntry:
		return eachAccountFile(e, func(AccountFile) error {
			s.accounts++
			return ctx.Err()
		})
	case isPart:
		return s.scanPart(ctx, e, part)
	}
	return nil
}

func (s *serverScan) scanPart(ctx context.Context, e *entry, part Part) error {
	found, err := scanStore(ctx, e, part, s.keys, s.visitors(part.Store, e.offset))
	if err == nil {
		found.extent = e.extent
		s.stores[part.Store] = found
		return nil
	}
	err = fmt.Errorf("%v: %w", part, err)
	if _, lacksKey := errors.AsType[*transfer.MissingKeyError](err); lacksKey {
		s.locked[part.Store] = err
		return nil
	}
	if !e.ended || !errors.Is(err, transfer.ErrDamagedBackup) {
		return err
	}
	s.incomplete[part.Store] = err
	return nil
}

func (s *serverScan) result() (*Archive, error) {
	d, err := s.readDirectory()
	if err != nil {
		return nil, err
	}
	accounts := s.entries[accountsEntry]
	if accounts == nil || s.accounts != d.Accounts {
		return nil, damaged(fmt.Errorf("it has %d account JWTs instead of %d", s.accounts, d.Accounts))
	}
	a := &Archive{Manifest: d.Manifest, IsServer: true, accounts: accounts.extent}
	for _, part := range d.Parts {
		if err := s.incomplete[part.Store]; err != nil {
			return nil, err
		}
		if s.locked[part.Store] == nil {
			a.Stores = append(a.Stores, s.stores[part.Store])
		}
	}
	if len(a.Stores) < len(d.Parts) {
		return nil, &LockedError{a, s.locked}
	}
	return a, nil
}
