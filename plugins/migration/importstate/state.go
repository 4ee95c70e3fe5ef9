package importstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

const (
	// Variable is the environment variable that holds the operator's decisions.
	Variable = "TRELLIS_IMPORT"
	// PeersDir is the folder, in the store directory, with a copy of the JetStream directory of each other server.
	PeersDir = "jetstream-peers"
	// StatusMethod is the request with which the servers of a cluster poll each other while they import.
	StatusMethod = "changeover.status"
	// stageFinished is the last stage of an import, in the response to StatusMethod.
	stageFinished = 6
)

// Status is the response to [StatusMethod] of a server that has nothing to import, or has finished.
type Status struct {
	Stage     int
	Agreement string `json:",omitempty"`
}

// record holds the fields of the import record that say whether the import is over.
type record struct {
	Finished time.Time         `json:"finished"`
	Source   map[string]string `json:"source"`
	Owned    []string          `json:"owned"`
	Cluster  struct {
		Agreement string `json:"agreement"`
		Placing   bool   `json:"placing"`
	} `json:"cluster"`
}

// Check returns an error unless a server can start in dir without importing from source, the JetStream directory of
// nats-server. accounts are the configured ones.
func Check(dir, source string, accounts []string, clustered bool) (Status, error) {
	r, recordErr := readRecord(dir)
	finished := !r.Finished.IsZero()
	if finished {
		accounts = RecordedAccounts(r.Source)
	}
	listing, err := natsstore.List(source, accounts)
	if err != nil {
		return Status{}, fmt.Errorf("cannot look for streams of nats-server in %q: %w", source, err)
	}
	peers, _ := os.ReadDir(filepath.Join(dir, PeersDir)) // there is seldom such a folder
	hasSource := len(listing.Streams) > 0 || len(peers) > 0 || clustered && listing.Servers > 0
	switch {
	case recordErr != nil && hasSource:
		return Status{}, fmt.Errorf("cannot read the record of the import from %q: %w", source, recordErr)
	case !finished && len(r.Owned) > 0, clustered && r.Cluster.Placing:
		return Status{}, fmt.Errorf("the import of the streams of nats-server in %q is unfinished", source)
	case !finished && hasSource:
		return Status{}, fmt.Errorf("the streams of nats-server in %q have not been imported", source)
	case len(listing.Streams) > 0 && !isUnchanged(listing.Streams, r.Source):
		return Status{}, fmt.Errorf("the streams of nats-server in %q have changed since they were imported", source)
	case finished && r.Cluster.Agreement != "":
		return Status{Stage: stageFinished, Agreement: r.Cluster.Agreement}, nil
	}
	return Status{}, nil
}

// RecordedAccounts returns the accounts of the fingerprints in a record. After an import they take the place of the
// configured ones, so that an edit of the configuration does not look like a change of the source.
func RecordedAccounts(fingerprints map[string]string) (accounts []string) {
	for key := range fingerprints {
		accounts = append(accounts, path.Dir(key))
	}
	return accounts
}

// readRecord returns an empty record if there is none, and with an error.
func readRecord(dir string) (r record, _ error) {
	text, err := os.ReadFile(filepath.Join(dir, storedir.ImportRecord))
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(text) == 0 {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return record{}, err
	}
	return r, nil
}

// isUnchanged reports whether streams have the recorded fingerprints.
func isUnchanged(streams []natsstore.Location, recorded map[string]string) bool {
	found := make(map[string]string)
	for _, l := range streams {
		fingerprint, _, err := l.Fingerprint()
		if err != nil {
			return false
		}
		found[l.Account+"/"+l.Name] = fingerprint
	}
	return maps.Equal(found, recorded)
}
