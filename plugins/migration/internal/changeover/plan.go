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
	"github.com/trellismq/trellis/plugins/migration/importstate"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// peersDir is the folder, in the store directory, with a copy of the JetStream directory of each other server.
const peersDir = importstate.PeersDir

// Options describe the server that starts.
type Options struct {
	// Dir is the store directory, which holds the record.
	Dir string
	// Source is the JetStream directory of nats-server, which has a folder for each account.
	Source string
	// Accounts are the names of the configured accounts.
	Accounts []string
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
	roots   []*root           // Source and the peers' directories
	meta    *natsstore.Meta   // the latest in roots; nil if there is none
	servers int               // of the cluster that the source belonged to; 0 for a single server
	bytes   int64             // in the files of all streams
	action  action
	// With doCluster, wanted is set if the streams are imported even if no other server asks for that, and told if
	// the operator has said so.
	wanted, told bool
}

// action is what a start does.
type action int

const (
	doNothing action = iota // the source has been imported and is unchanged
	doKeep                  // only record the source's fingerprints
	doImport                // import, or resume that
	doReplace
	doCluster // import together with the other servers of the cluster, or resume that
	doPlace   // resume the last step of doCluster
)

// sourceStream is a stream with its folders: one for each replica.
type sourceStream struct {
	account, name string
	replicas      []natsstore.Location
	fingerprints  []string
	bytes         int64
	// read takes the place of replicas in a cluster's import, where each server has read its own.
	read    []*natsstore.Stream
	defined *natsstore.Assignment // nil if no meta group lists the stream
}

func keyOf(account, name string) string { return account + "/" + name }

func (s *sourceStream) key() string         { return keyOf(s.account, s.name) }
func (s *sourceStream) fingerprint() string { return strings.Join(s.fingerprints, " ") }

// String names the stream for the log.
func (s *sourceStream) String() string { return fmt.Sprintf("%q of account %q", s.name, s.account) }

// Inspect decides what a start must do about the source, and writes nothing. It returns nil if there is no source, and
// an error if the server must not start. With an error, the plan is nil or good only for [Plan.Losses].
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
	withCluster := p.Clustered && p.servers > 0 && !finished
	placing := p.Clustered && p.record.Cluster.Placing
	switch {
	case len(p.streams) == 0 && (finished || len(p.record.Owned) == 0) && !withCluster && !placing:
		return nil, nil
	case recordErr != nil:
		return nil, recordErr
	case finished && p.decided(replace) && !p.Clustered:
		p.action = doReplace
	case finished && (len(p.own) == 0 || maps.Equal(p.own, p.record.Source)):
		if placing {
			p.action = doPlace
			p.readMeta()
		}
		return p, nil
	case withCluster:
		return p, p.planCluster()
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
	p.readMeta()
	return p, cmp.Or(p.checkDirectories(), p.checkKeys(p.roots))
}

// planCluster decides this server's part in the import of a cluster. With keep, and without streams of its own, it
// still waits for the others, since one of them may import.
func (p *Plan) planCluster() error {
	p.action = doCluster
	p.readMeta()
	own := &p.record.Cluster
	if !maps.Equal(p.own, p.record.Source) { // nats-server has run since an interrupted import
		own.Agreement = ""
	}
	switch {
	case p.decided(keep):
		return nil
	case own.Told, p.decided(cluster), p.decided(partial), p.hasAllDirectories():
		p.wanted, p.told = true, true
		return p.checkKeys(p.roots[:1])
	case len(p.streams) == 0: // if all streams are in memory, no server would refuse to start and ask for a decision
		inFiles := func(a *natsstore.Assignment) bool { return !a.Memory }
		p.wanted = p.meta != nil && !slices.ContainsFunc(p.meta.Streams, inFiles)
		return nil
	case own.Started:
		return nil
	}
	return fmt.Errorf("%s. Stop all of them, and start Trellis on each with %s=%s. If one server imports from copies "+
		"of all directories in %s instead, start this one with %s, or the importing one with %s if a server is lost. "+
		"See docs/guides/switching/changeover.md", p.describeCluster(), Variable, cluster,
		filepath.Join(p.Dir, peersDir), p.setting(keep), p.setting(partial))
}

// survey lists and fingerprints the streams of all directories.
func (p *Plan) survey() error {
	peers, err := os.ReadDir(filepath.Join(p.Dir, peersDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	p.own = make(map[string]string)
	byKey := make(map[string]*sourceStream)
	if err := p.surveyRoot(&root{path: p.Source}, byKey); err != nil {
		return err
	}
	for _, peer := range peers {
		r := &root{path: filepath.Join(p.Dir, peersDir, peer.Name()), peer: peer.Name()}
		if _, err := os.Stat(filepath.Join(r.path, "jetstream")); err == nil { // the whole store_dir was copied
			r.path = filepath.Join(r.path, "jetstream")
		}
		if err := p.surveyRoot(r, byKey); err != nil {
			return err
		}
		if r.Servers == 0 && p.record.Finished.IsZero() {
			return fmt.Errorf("%s is not the JetStream directory of a clustered nats-server", r.path)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(byKey)) {
		p.streams = append(p.streams, byKey[key])
	}
	return nil
}

func (p *Plan) surveyRoot(r *root, byKey map[string]*sourceStream) (err error) {
	accounts := p.Accounts
	if !p.record.Finished.IsZero() {
		accounts = importstate.RecordedAccounts(p.record.Source)
	}
	r.Listing, err = natsstore.List(r.path, accounts)
	if err != nil {
		return err
	}
	p.roots = append(p.roots, r)
	p.servers = max(p.servers, r.Servers)
	for _, l := range r.Streams {
		fingerprint, size, err := l.Fingerprint()
		if err != nil {
			return err
		}
		r.fingerprints = append(r.fingerprints, fingerprint)
		s := &sourceStream{account: l.Account, name: l.Name}
		s = cmp.Or(byKey[s.key()], s)
		byKey[s.key()] = s
		s.replicas, s.fingerprints, s.bytes = append(s.replicas, l), append(s.fingerprints, fingerprint), s.bytes+size
		p.bytes += size
		if r.peer == "" {
			p.own[s.key()] = fingerprint
		}
	}
	return nil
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

// hasAllDirectories reports whether the directory of every former server is here.
func (p *Plan) hasAllDirectories() bool {
	unknownSize := p.servers == 1 && len(p.roots) == 1
	return len(p.roots) >= p.servers && !unknownSize
}

func (p *Plan) describeCluster() string {
	return fmt.Sprintf("they belong to a cluster of %d servers, whose replicas may differ, and only %d of their "+
		"directories are here", max(p.servers, 2), len(p.roots))
}

// checkDirectories refuses to import a cluster into a single server from some of its directories: the others may have
// later messages, and streams of their own.
func (p *Plan) checkDirectories() error {
	if p.hasAllDirectories() || p.decided(partial) {
		return nil
	}
	return fmt.Errorf("%s. This server is not clustered: stop all of them, and copy the jetstream folder of each "+
		"other server to %s. If a server is lost, start with %s. To import nothing, start with %s. See "+
		"docs/guides/switching/changeover.md", p.describeCluster(), filepath.Join(p.Dir, peersDir, "NAME"),
		p.setting(partial), p.setting(keep))
}

// checkKeys reads every stream's configuration, which fails if the key is wrong.
func (p *Plan) checkKeys(roots []*root) error {
	for _, r := range roots {
		for _, l := range r.Streams {
			if _, err := l.Open(p.Keys); err != nil {
				return err
			}
		}
	}
	return nil
}

// Writes reports whether there is anything to do.
func (p *Plan) Writes() bool { return p.action != doNothing }

// Imports reports whether streams may be stored.
func (p *Plan) Imports() bool {
	return p.action == doImport || p.action == doReplace || p.WithCluster()
}

// WithCluster reports whether a [Member] carries out the plan, instead of [Plan.Run].
func (p *Plan) WithCluster() bool { return p.action == doCluster || p.action == doPlace }

// String says what a start does.
func (p *Plan) String() string {
	what := fmt.Sprintf("%s (%s) of nats-server from %q",
		count(len(p.streams), "stream"), config.FormatSize(p.bytes), p.Source)
	if len(p.roots) > 1 {
		what += " and " + count(len(p.roots)-1, "other server")
	}
	if p.WithCluster() {
		what += ", together with the rest of its cluster"
	}
	switch {
	case p.action == doNothing && len(p.record.Owned) == 0 && !p.record.Cluster.Imports:
		return fmt.Sprintf("The files of nats-server in %q are not used", p.Source)
	case p.action == doNothing:
		return fmt.Sprintf("The files of nats-server in %q were imported at %s, and are needed only to go back",
			p.Source, p.record.Finished.Format(time.RFC3339))
	case p.action == doKeep:
		return fmt.Sprintf("Not importing %s, as %s says", what, Variable)
	case p.action == doReplace:
		return fmt.Sprintf("Importing %s in place of those in Trellis, as %s says", what, Variable)
	case p.action == doCluster && !p.wanted:
		return fmt.Sprintf("Importing %s, if another server is told to; JetStream waits for all of them", what)
	case len(p.record.Owned) > 0, p.record.Cluster.Started:
		return "Resuming the import of " + what
	}
	return "Importing " + what
}
