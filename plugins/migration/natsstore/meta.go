package natsstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
)

const (
	// metaGroup names the meta group's folder, and stands for both account and stream in its keys and checksums.
	metaGroup    = "_meta_"
	snapshotsDir = "snapshots"
	// maxMetaSize bounds a snapshot of the meta group, compressed or not, in bytes.
	maxMetaSize = 256 << 20
)

// The types of log entries that change assignments.
const (
	normalEntry   = 0
	snapshotEntry = 6
)

// Meta is one server's replica of the meta group of a cluster.
type Meta struct {
	// Term and Index are those of its last entry, committed or not.
	Term, Index uint64
	Streams     []*Assignment // sorted by account and name
}

// Compare orders replicas from earlier to later, as a Raft election does.
func (m *Meta) Compare(other *Meta) int {
	return cmp.Or(cmp.Compare(m.Term, other.Term), cmp.Compare(m.Index, other.Index))
}

// ServerID returns a text that is the same for all copies of a clustered server's directory. It needs no key.
func (l Listing) ServerID() (string, error) {
	config, found, err := readOptional(filepath.Join(l.metaDir, configFile), maxStateSize) // it has the creation time
	if err != nil || !found {
		id, _, err := Location{Dir: l.metaDir}.Fingerprint()
		return id, err
	}
	sum := sha256.Sum256(config)
	return hex.EncodeToString(sum[:16]), nil
}

// ReadMeta reads the meta group of a clustered server: its last snapshot, and the log that follows.
func (l Listing) ReadMeta(ctx context.Context, keys []string) (*Meta, error) {
	r := metaReader{state: make(metaState)}
	if err := r.readSnapshot(filepath.Join(l.metaDir, snapshotsDir)); err != nil {
		return nil, err
	}
	log, err := Location{Account: metaGroup, Name: metaGroup, Dir: l.metaDir}.Read(ctx, keys, func(int64) {})
	if err != nil {
		return nil, err
	}
	if len(log.Damage) > 0 {
		return nil, log.Damage[0]
	}
	for record, err := range log.Messages(r.Index + 1) {
		if err == nil {
			err = r.applyRecord(record.Seq, record.Payload)
		}
		if err != nil {
			return nil, fmt.Errorf("%s, entry %d: %w", l.metaDir, r.Index+1, err)
		}
	}
	r.Streams = r.state.list()
	return &r.Meta, nil
}

type metaReader struct {
	Meta
	state metaState
}

// readSnapshot starts from the latest file snap.TERM.INDEX, if there is one. Snapshots are not encrypted.
func (r *metaReader) readSnapshot(dir string) error {
	entries, err := readDir(dir)
	if err != nil {
		return err
	}
	var path string
	for _, entry := range entries {
		var at Meta
		_, err := fmt.Sscanf(entry.Name(), "snap.%d.%d\n", &at.Term, &at.Index)
		if err == nil && at.Compare(&r.Meta) > 0 {
			r.Meta, path = at, filepath.Join(dir, entry.Name())
		}
	}
	if path == "" {
		return nil
	}
	file, _, err := readOptional(path, maxMetaSize)
	if err != nil {
		return err
	}
	end := len(file) - checksumSize
	if end < 0 || !bytes.Equal(checksumOf(metaGroup, file[:end]), file[end:]) {
		return damaged(path, 0, "its checksum does not match")
	}
	d := decoder{data: file[:end]}
	d.bytes(8 + 8)      // the term and the index
	d.bytes(d.fixed(4)) // the servers
	if d.failed {
		return damaged(path, d.at, "the snapshot is truncated")
	}
	if err := r.state.restore(d.rest()); err != nil {
		return damaged(path, d.at, "%v", err)
	}
	return nil
}

// applyRecord applies the entries in one record of the log.
func (r *metaReader) applyRecord(index uint64, record []byte) error {
	if index != r.Index+1 {
		return errors.New("it is missing")
	}
	d := decoder{data: record}
	d.bytes(8) // the leader
	term := d.fixed(8)
	d.bytes(8 + 8 + 8) // the commit index, and the term and index of the previous record
	for n := d.fixed(2); n > 0; n-- {
		entry := d.bytes(d.fixed(4))
		var err error
		switch {
		case len(entry) == 0:
			err = errors.New("it is truncated")
		case entry[0] == normalEntry:
			err = r.state.apply(entry[1:])
		case entry[0] == snapshotEntry:
			err = r.state.restore(entry[1:])
		}
		if err != nil {
			return err
		}
	}
	if d.failed {
		return errors.New("it is truncated")
	}
	r.Term, r.Index = term, index
	return nil
}
