package changeover

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/migrate/natsstore"
)

// peersDir is the folder, in the store directory, with a copy of the JetStream directory of each other server.
const peersDir = "jetstream-peers"

// Options describe the server that starts.
type Options struct {
	// Dir is the store directory, which holds the record.
	Dir string
	// Source is the JetStream directory of nats-server, which has a folder for each account.
	Source string
	// Keys are the master keys that may decrypt the source.
	Keys []string
	// Clustered is set if the server runs clustered JetStream.
	Clustered bool
	// Decisions is the value of [Variable].
	Decisions string
}

// Plan is the result of inspecting a source.
type Plan struct {
	Options
	record  *record
	streams []*sourceStream   // sorted by account and name
	own     map[string]string // the fingerprints of the streams in Source, by key
	roots   []string          // Source and the peers' directories
	servers int               // of the cluster that the source belonged to; 0 for a single server
	bytes   int64             // in the files of all streams
	action  action
}

// action is what a start does.
type action int

const (
	doNothing action = iota // the source has been imported and is unchanged
	doKeep                  // only record the source's fingerprints
	doImport                // import, or resume that
	doReplace
)

// sourceStream is a stream with its folders: one for each replica.
type sourceStream struct {
	account, name string
	replicas      []natsstore.Location
	fingerprints  []string
	bytes         int64
}

func (s *sourceStream) key() string         { return s.account + "/" + s.name }
func (s *sourceStream) fingerprint() string { return strings.Join(s.fingerprints, " ") }

// String names the stream for the log.
func (s *sourceStream) String() string { return fmt.Sprintf("%q of account %q", s.name, s.account) }

// Inspect decides what a start must do about the source, and writes nothing. It returns nil if there is no source, and
// an error if the server must not start.
func Inspect(o Options) (*Plan, error) {
	p := &Plan{Options: o}
	var recordErr error
	if p.record, recordErr = readRecord(o.Dir); recordErr != nil {
		p.record = new(record)
	}
	if err := p.survey(); err != nil {
		return nil, err
	}
	finished := !p.record.Finished.IsZero()
	switch {
	case len(p.streams) == 0 && (finished || len(p.record.Owned) == 0):
		return nil, nil
	case recordErr != nil:
		return nil, recordErr
	case finished && p.decided(replace) && !p.Clustered:
		p.action = doReplace
	case finished && (len(p.own) == 0 || maps.Equal(p.own, p.record.Source)):
		return p, nil
	case p.decided(keep):
		p.action = doKeep
		return p, nil
	case finished:
		return nil, p.refuseTwoHistories(fmt.Sprintf("they have changed since the import of %s (%s), so "+
			"nats-server has run there", p.record.Finished.Format(time.RFC3339), p.changes()))
	case len(p.streams) == 0:
		return nil, fmt.Errorf("an import was interrupted, and its source is gone. Put it back, or start with %s to "+
			"serve the streams that were completed", p.setting(keep))
	case p.decided(replace) && !p.Clustered:
		p.action = doReplace
	default:
		p.action = doImport
	}
	return p, cmp.Or(p.checkCluster(), p.checkKeys())
}

// survey lists and fingerprints the streams of all directories.
func (p *Plan) survey() error {
	peers, err := os.ReadDir(filepath.Join(p.Dir, peersDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	p.roots, p.own = []string{p.Source}, make(map[string]string)
	byKey := make(map[string]*sourceStream)
	if _, err := p.surveyRoot(p.Source, byKey); err != nil {
		return err
	}
	for _, peer := range peers {
		root := filepath.Join(p.Dir, peersDir, peer.Name())
		if _, err := os.Stat(filepath.Join(root, "jetstream")); err == nil { // the whole store_dir was copied
			root = filepath.Join(root, "jetstream")
		}
		clustered, err := p.surveyRoot(root, byKey)
		if err != nil {
			return err
		}
		if !clustered && p.record.Finished.IsZero() {
			return fmt.Errorf("%s is not the JetStream directory of a clustered nats-server", root)
		}
		p.roots = append(p.roots, root)
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		p.streams = append(p.streams, byKey[key])
	}
	return nil
}

func (p *Plan) surveyRoot(root string, byKey map[string]*sourceStream) (clustered bool, err error) {
	listing, err := natsstore.List(root)
	if err != nil {
		return false, err
	}
	p.servers = max(p.servers, listing.Servers)
	for _, l := range listing.Streams {
		fingerprint, size, err := l.Fingerprint()
		if err != nil {
			return false, err
		}
		s := &sourceStream{account: l.Account, name: l.Name}
		s = cmp.Or(byKey[s.key()], s)
		byKey[s.key()] = s
		s.replicas, s.fingerprints, s.bytes = append(s.replicas, l), append(s.fingerprints, fingerprint), s.bytes+size
		p.bytes += size
		if root == p.Source {
			p.own[s.key()] = fingerprint
		}
	}
	return listing.Servers > 0, nil
}

// changes names the streams that differ from the record.
func (p *Plan) changes() string {
	var changed []string
	all := maps.Clone(p.own)
	maps.Copy(all, p.record.Source)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if p.own[key] != p.record.Source[key] {
			changed = append(changed, fmt.Sprintf("%q", key))
		}
	}
	const shown = 3
	if len(changed) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(changed[:shown], ", "), len(changed)-shown)
	}
	return strings.Join(changed, ", ")
}

// checkCluster refuses to import a cluster from some of its servers: the others may have later messages, and streams of
// their own.
func (p *Plan) checkCluster() error {
	unknownSize := p.servers == 1 && len(p.roots) == 1
	if len(p.roots) >= p.servers && !unknownSize || p.decided(partial) {
		return nil
	}
	return fmt.Errorf("they belong to a cluster of %d servers, whose replicas may differ, and only %d of their "+
		"directories are here. Stop all of them. On one server, copy the jetstream folder of each other server to %s, "+
		"and start it. Start the others with the value of %s that they log; for this server it is %s. If a server is "+
		"lost, start the importing one with %s. See docs/changeover.md",
		max(p.servers, 2), len(p.roots), filepath.Join(p.Dir, peersDir, "NAME"), Variable, p.setting(keep),
		p.setting(partial))
}

// checkKeys reads every stream's configuration, which fails if the key is wrong.
func (p *Plan) checkKeys() error {
	for _, s := range p.streams {
		for _, l := range s.replicas {
			if _, err := l.Open(p.Keys); err != nil {
				return err
			}
		}
	}
	return nil
}

// Writes reports whether Run has anything to do.
func (p *Plan) Writes() bool { return p.action != doNothing }

// Imports reports whether Run copies streams.
func (p *Plan) Imports() bool { return p.action == doImport || p.action == doReplace }

// String says what a start does.
func (p *Plan) String() string {
	what := fmt.Sprintf("%s (%s) of nats-server from %q",
		count(len(p.streams), "stream"), config.FormatSize(p.bytes), p.Source)
	if len(p.roots) > 1 {
		what += " and " + count(len(p.roots)-1, "other server")
	}
	switch {
	case p.action == doNothing && len(p.record.Owned) == 0:
		return fmt.Sprintf("The files of nats-server in %q are not used", p.Source)
	case p.action == doNothing:
		return fmt.Sprintf("The files of nats-server in %q were imported at %s, and are needed only to go back",
			p.Source, p.record.Finished.Format(time.RFC3339))
	case p.action == doKeep:
		return fmt.Sprintf("Not importing %s, as %s says", what, Variable)
	case p.action == doReplace:
		return fmt.Sprintf("Importing %s in place of those in Trellis, as %s says", what, Variable)
	case len(p.record.Owned) > 0:
		return "Resuming the import of " + what
	}
	return "Importing " + what
}
