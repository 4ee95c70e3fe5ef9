package changeover

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// recordFormat is the version of the record's format.
const recordFormat = 1

// record is the stored state of the import. Package importstate reads it too.
type record struct {
	Format int `json:"format"`
	// Generation is random, and part of every stream's ID. It changes when an import replaces an earlier one.
	Generation string `json:"generation,omitempty"`
	// Finished is zero until every stream is imported and durable. No client has been served before that.
	Finished time.Time `json:"finished,omitzero"`
	// Source maps each ACCOUNT/STREAM of this server's own directory to its fingerprint when the import finished.
	Source map[string]string `json:"source,omitempty"`
	// Owned lists the IDs, in hexadecimal, of the streams that the import has created or may delete.
	Owned []string `json:"owned,omitempty"`
	// Cluster is set if the server imports together with others.
	Cluster clusterRecord `json:"cluster,omitzero"`
}

// clusterRecord is the stored state of a [Member].
type clusterRecord struct {
	// Started and Told let a restart continue without the decision. Told is set if that was to import.
	Started bool `json:"started,omitempty"`
	Told    bool `json:"told,omitempty"`
	// Agreement is the digest of the gathering whose layout this server has imported. It is final once Finished is
	// set. Imports is false if that layout is empty because no server was told to import.
	Agreement string `json:"agreement,omitempty"`
	Imports   bool   `json:"imports,omitempty"`
	// Servers take part in the agreement, and Streams are this server's part.
	Servers []string         `json:"servers,omitempty"`
	Streams []recordedStream `json:"streams,omitempty"`
	// Placing is set from the commit until the cluster has assigned the streams of all servers.
	Placing bool `json:"placing,omitempty"`
}

// recordedStream is a stream that this server has imported for the cluster.
type recordedStream struct {
	Key     string   `json:"key"`
	ID      meta.ID  `json:"id"`
	Servers []string `json:"servers,omitempty"` // the leader first
	Memory  bool     `json:"memory,omitempty"`
}

// maxRecordSize bounds the record, in bytes. It takes about 300 for each stream.
const maxRecordSize = 64 << 20

// readRecord returns an empty record if there is none.
func readRecord(dir string) (*record, error) {
	path := filepath.Join(dir, storedir.ImportRecord)
	if info, err := os.Stat(path); err == nil && info.Size() > maxRecordSize {
		return nil, fmt.Errorf("the import record %s is damaged: it exceeds %d bytes", path, maxRecordSize)
	}
	text, err := os.ReadFile(path)
	r := &record{Format: recordFormat}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return r, nil
	case err != nil:
		return nil, err
	case len(text) == 0: // see Claim
		return r, nil
	}
	if err := json.Unmarshal(text, r); err != nil {
		return nil, fmt.Errorf("the import record %s is damaged: %w; without it, the streams that Trellis no "+
			"longer has may be imported again", path, err)
	}
	if r.Format != recordFormat {
		return nil, fmt.Errorf("the import record %s has format %d, which needs a later version", path, r.Format)
	}
	return r, nil
}

// write replaces the record atomically and durably.
func (r *record) write(dir string) error {
	text, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return fsync.WriteFile(filepath.Join(dir, storedir.ImportRecord), append(text, '\n'), 0o600)
}

// Claim creates an empty record unless one exists. It needs no lock, so it can precede the opening of the stores.
func (p *Plan) Claim() error {
	f, err := os.OpenFile(filepath.Join(p.Dir, storedir.ImportRecord), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return f.Close()
}
