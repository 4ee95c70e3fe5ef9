package changeover

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// root is the JetStream directory of one nats-server, before it is read.
type root struct {
	natsstore.Listing
	path         string
	peer         string   // the name of its folder in peersDir; empty for this server's own
	fingerprints []string // of Streams
	meta         *natsstore.Meta
	metaErr      error // why a clustered directory has no meta
}

// directory is a root that has been read. Other servers get it as JSON, which has no messages and no keys.
type directory struct {
	ID       string
	Peer     string          // as in root
	Meta     *natsstore.Meta // nil if it cannot be read
	Replicas []storedReplica
}

// storedReplica is a stream in one directory.
type storedReplica struct {
	*natsstore.Stream
	Fingerprint string
}

// offer is what a server can contribute to the import of a cluster.
type offer struct {
	// Digest changes with anything else in the offer.
	Digest string
	// Wanted is set if the server was told to import, and not only to take part if another one was.
	Wanted bool
	// Servers is the size of the former cluster, and Enough a lower number of directories that the operator accepts.
	Servers, Enough int
	Directories     []*directory
}

// readOffer reads and checks all streams. It leaves out a directory that this server cannot read and is not required
// to, since the server that it belongs to may have another key.
func (p *Plan) readOffer(ctx context.Context, log *slog.Logger, progress *Progress) (*offer, error) {
	o := &offer{Wanted: p.wanted, Servers: max(p.servers, 2)}
	if p.decided(partial) {
		o.Enough = len(p.roots)
	}
	sum := sha256.New()
	fmt.Fprintln(sum, o.Wanted, o.Servers, o.Enough)
	checking := progress.begin("checking", p.bytes)
	for _, r := range p.roots {
		if r.Servers == 0 { // this server is new, and has only copies
			continue
		}
		d, err := p.readDirectory(ctx, r, checking)
		keyed := errors.Is(err, natsstore.ErrNoKey) || errors.Is(err, natsstore.ErrWrongKey)
		if err != nil && ctx.Err() == nil && (r.peer != "" && keyed || !p.wanted) {
			log.Warn(fmt.Sprintf("Leaving %q to another server: %v", r.path, err))
			continue
		} else if err != nil {
			return nil, err
		}
		o.Directories = append(o.Directories, d)
		fmt.Fprintf(sum, "%s %q %q\n", d.ID, d.Peer, r.fingerprints)
		if d.Meta != nil {
			fmt.Fprintln(sum, d.Meta.Term, d.Meta.Index)
		}
	}
	o.Digest = hex.EncodeToString(sum.Sum(nil)[:16])
	return o, nil
}

func (p *Plan) readDirectory(ctx context.Context, r *root, checking *phase) (*directory, error) {
	id, err := r.ServerID()
	if err != nil {
		return nil, err
	}
	d := &directory{ID: id, Peer: r.peer, Meta: r.meta}
	for i, l := range r.Streams {
		source := &sourceStream{account: l.Account, name: l.Name}
		checking.stream.Store(source)
		read, err := l.Read(ctx, p.Keys, checking.add)
		if err != nil {
			return nil, fmt.Errorf("stream %v: %w", source, err)
		}
		d.Replicas = append(d.Replicas, storedReplica{read, r.fingerprints[i]})
	}
	return d, nil
}
