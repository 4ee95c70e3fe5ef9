package stan

import (
	"context"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Reasons why an import does not take place.
var (
	ErrNoStore  = errors.New("it holds no store of nats-streaming-server")
	ErrImported = errors.New("it has been imported already")
	ErrDiverged = errors.New("it is not what the NATS Streaming data in the target was imported from: " +
		"the old server has written since, or the target was in use before. " +
		"Remove the old store to keep the target's data, or remove the target's data to import again")
	errClustered = errors.New("a clustered server cannot import: run `trellis store import` on one node without " +
		"the cluster options, and then start that node with bootstrap")
	errChanged = errors.New("it changed during the import: stop nats-streaming-server first")
)

// Target is where an import is written.
type Target struct {
	Engine *engine.Engine
	importer.ImportOptions
	// ClusterID is the configured one, which the source must have too.
	ClusterID string
	// Clustered refuses the import, because the other nodes would not get the data.
	Clustered bool
}

// Import copies a source into an empty target: all of it, or nothing. It does not change the source.
func Import(ctx context.Context, from Source, to Target, o Options) (Summary, error) {
	fingerprint, err := from.Fingerprint(ctx)
	if err != nil {
		return Summary{}, err
	}
	if fingerprint == "" {
		return Summary{}, ErrNoStore
	}
	switch imported, used, err := importer.ImportedFrom(ctx, to.Engine, to.Store); {
	case err != nil:
		return Summary{}, err
	case imported == fingerprint:
		return Summary{}, ErrImported
	case used:
		return Summary{}, ErrDiverged
	case to.Clustered:
		return Summary{}, errClustered
	}
	r := &reader{Options: o}
	info, err := checkedInfo(ctx, from, r, to.ClusterID)
	if err != nil {
		return Summary{}, err
	}
	info.Source = fingerprint
	if info.nodeID != "" && !o.MessagesOnly {
		if r.raft, err = readRaftLog(ctx, raftLogDir(o.RaftLog, info), o.Key); err != nil {
			return Summary{}, fmt.Errorf("the Raft log of the cluster node %q holds its subscriptions: %w. "+
				"`trellis store import` takes the node's log_path with --raft-log, or --messages-only to do without",
				info.nodeID, err)
		}
		defer r.raft.file.Close()
	}
	importer, err := importer.NewImporter(ctx, to.Engine, to.ImportOptions)
	if err != nil {
		return Summary{}, err
	}
	r.to = importer
	if err = from.read(ctx, r); err == nil && r.raft != nil {
		err = r.completeNode(ctx)
	}
	if err == nil {
		err = checkUnchanged(ctx, from, fingerprint)
	}
	if err != nil {
		return Summary{}, errors.Join(err, importer.Abort(context.WithoutCancel(ctx)))
	}
	return r.summary, importer.Commit(ctx, info.ImportedInfo)
}

// checkedInfo returns the identity of the old server, if its store can be imported for this cluster ID.
func checkedInfo(ctx context.Context, from Source, r *reader, clusterID string) (*serverInfo, error) {
	info, err := from.info(ctx, r)
	switch {
	case err != nil:
		return nil, err
	case info == nil && r.RaftLog != "":
		return nil, errors.New("its server record is missing, so it cannot be matched with a Raft log")
	case info == nil:
		r.Log.Warn("No server state recovered but channels present; using the configured cluster ID")
		return &serverInfo{ClusterID: clusterID}, nil
	case info.ClusterID != clusterID:
		err = fmt.Errorf("cluster ID %q does not match recovered value of %q", clusterID, info.ClusterID)
	case info.nodeID == "" && r.RaftLog != "":
		err = errors.New("it does not belong to a cluster node, so it has no Raft log")
	}
	return info, err
}

func checkUnchanged(ctx context.Context, from Source, before string) error {
	after, err := from.Fingerprint(ctx)
	if err == nil && after != before {
		return errChanged
	}
	return err
}
