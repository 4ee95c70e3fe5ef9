package stan

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc64"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// The contents of a cluster node's Raft directory.
const (
	raftLogFile     = "raft.log"
	raftLogBucket   = "logs"
	snapshotsFolder = "snapshots"
	raftCommand     = 0 // the type of the entries that hold an operation
)

// raftLog is the Raft directory of a cluster node, which holds its clients and subscriptions.
type raftLog struct {
	*clusterState
	file   *os.File
	opened fs.FileInfo
	db     *boltFile
	cipher *payloadCipher // nil without a key
}

// raftLogDir returns the directory that holds raft.log. path is that directory, the option log_path, or empty for the
// option's default.
func raftLogDir(path string, info *serverInfo) string {
	path = cmp.Or(path, filepath.Join(info.ClusterID, info.nodeID))
	if _, err := os.Stat(filepath.Join(path, raftLogFile)); err == nil {
		return path
	}
	return filepath.Join(path, info.ClusterID)
}

// readRaftLog restores the latest snapshot, and replays the entries after it. The log does not record which entries
// were committed, so all count.
func readRaftLog(ctx context.Context, dir, key string) (_ *raftLog, err error) {
	l := &raftLog{clusterState: newClusterState()}
	if key != "" {
		if l.cipher, err = newPayloadCipher(sha256.Sum256([]byte(key))); err != nil {
			return nil, err
		}
	}
	if l.file, err = os.Open(filepath.Join(dir, raftLogFile)); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			l.file.Close()
		}
	}()
	if l.opened, err = l.file.Stat(); err != nil {
		return nil, err
	}
	applied, err := l.restoreSnapshot(filepath.Join(dir, snapshotsFolder))
	if err != nil {
		return nil, err
	}
	if l.db, err = openBolt(l.file, l.opened.Size()); err == nil {
		err = l.replay(ctx, applied)
	}
	if err != nil {
		return nil, fmt.Errorf("%s, %w", l.file.Name(), err)
	}
	return l, nil
}

func (l *raftLog) replay(ctx context.Context, applied uint64) error {
	err := l.db.each(raftLogBucket, func(key, value []byte, offset uint64) error {
		if len(key) != 8 {
			return invalidPage(offset)
		}
		index := binary.BigEndian.Uint64(key)
		if index <= applied {
			return nil
		} else if index != applied+1 {
			return fmt.Errorf("offset %d: entries %d to %d are in neither the log nor a snapshot",
				offset, applied+1, index-1)
		}
		applied = index
		operation, err := l.operation(value)
		if err == nil && operation != nil {
			err = l.apply(operation, extent{offset, uint64(len(value))})
		}
		if err != nil {
			return fmt.Errorf("offset %d: entry %d: %w", offset, index, err)
		}
		return ctx.Err()
	})
	if err == nil && applied == 0 {
		return errors.New("the log is empty")
	}
	return err
}

// operation returns the RaftOperation in an entry, or nil for an entry of Raft itself.
func (l *raftLog) operation(value []byte) ([]byte, error) {
	var entry struct {
		Type uint8
		Data []byte
	}
	switch err := codec.NewDecoderBytes(value, new(codec.MsgpackHandle)).Decode(&entry); {
	case err != nil || entry.Type != raftCommand:
		return nil, err
	case !hasCipherCode(entry.Data): // no protobuf message begins with one
		return entry.Data, nil
	case l.cipher == nil:
		return nil, errors.New("it is encrypted: configure the encryption key")
	}
	plain, err := l.cipher.decrypt(entry.Data)
	if err != nil {
		return nil, fmt.Errorf("it cannot be decrypted with this key: %w", err)
	}
	return plain, nil
}

// messages returns the records of the messages that an entry publishes. They are valid until the next call.
func (l *raftLog) messages(at extent) ([][]byte, error) {
	value, err := l.db.readAt(at.offset, at.size)
	if err == nil {
		value, err = l.operation(value)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", l.file.Name(), err)
	}
	operation, err := decode(value)
	return repeated(operation[operationPublishBatch].bytes, batchMessages), err
}

// restoreSnapshot loads the latest snapshot, and returns the index of its last entry, or 0 if there is none.
func (l *raftLog) restoreSnapshot(folder string) (uint64, error) {
	entries, err := os.ReadDir(folder)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return 0, err
	}
	type metadata struct {
		Index uint64
		CRC   []byte
	}
	var latest metadata
	var path string
	for _, entry := range entries {
		if !entry.IsDir() || strings.HasSuffix(entry.Name(), ".tmp") {
			continue
		}
		var meta metadata
		name := filepath.Join(folder, entry.Name(), "meta.json")
		data, err := readMetadata(name)
		if err != nil {
			return 0, err
		}
		if err := json.Unmarshal(data, &meta); err != nil {
			return 0, fmt.Errorf("%s: %w", name, err)
		}
		if meta.Index > latest.Index {
			latest, path = meta, filepath.Join(folder, entry.Name(), "state.bin")
		}
	}
	if path == "" {
		return 0, nil
	}
	data, err := readSnapshot(path, latest.CRC)
	switch {
	case err != nil:
	case len(data) == 0: // the server had no state
	case len(data) < 4 || uint64(little.Uint32(data)) > uint64(len(data)-4):
		err = errors.New("invalid length")
	default:
		err = l.restore(data[4:][:little.Uint32(data)])
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", path, err)
	}
	return latest.Index, nil
}

// maxMetadataSize bounds the meta.json of a snapshot, in bytes.
const maxMetadataSize = 1 << 20

func readMetadata(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && info.Size() > maxMetadataSize {
		return nil, fmt.Errorf("%s: %d bytes exceed the limit of %d", path, info.Size(), maxMetadataSize)
	}
	return os.ReadFile(path)
}

// readSnapshot reads a file into memory only if it has the given checksum.
func readSnapshot(path string, crc []byte) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	sum := crc64.New(crc64.MakeTable(crc64.ECMA))
	if _, err := io.Copy(sum, f); err != nil {
		return nil, err
	}
	if !bytes.Equal(sum.Sum(nil), crc) {
		return nil, errors.New("corrupted data")
	}
	return os.ReadFile(path)
}

// checkUnchanged fails if a running server has written to the log since it was opened.
func (l *raftLog) checkUnchanged() error {
	now, err := l.file.Stat()
	if err == nil && !now.ModTime().Equal(l.opened.ModTime()) {
		return errChanged
	}
	return err
}
