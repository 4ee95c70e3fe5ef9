package streaming

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/engine"
)

var errUnavailable = errors.New("stan: NATS Streaming is not available in this version")

// Server is a NATS Streaming server. It is safe for concurrent use.
type Server struct{}

// Start starts a server. A standalone server is ready when it returns; a standby or cluster node may become so later.
func Start(_ context.Context, o Options) (*Server, error) {
	return nil, errors.Join(o.withDefaults().Validate(), errUnavailable)
}

// Shutdown stops the server and releases its engine. Clients and subscriptions stay in the store.
func (s *Server) Shutdown(context.Context) error { return nil }

// Status summarizes the server.
func (s *Server) Status() Status { return Status{} }

// Clients lists the clients by ID, with their subscriptions if asked.
func (s *Server) Clients(subscriptions bool) []ClientStatus { return nil }

// Channels lists the channels by name, with their subscriptions if asked.
func (s *Server) Channels(subscriptions bool) []ChannelStatus { return nil }

// ErrStoreInUse reports that a store already holds the complete state of a server.
var ErrStoreInUse = errors.New("stan: the store already holds NATS Streaming data")

// ImportedFrom returns ImportedInfo.Source of the import that filled a store. used is false if NewImporter would work.
func ImportedFrom(ctx context.Context, e *engine.Engine, store string) (source string, used bool, err error) {
	return "", false, errUnavailable
}

// Importer fills an empty store. Until Commit no server starts on that store, and the next import starts afresh.
type Importer struct{}

// NewImporter begins an import, and discards an unfinished one.
func NewImporter(context.Context, *engine.Engine, ImportOptions) (*Importer, error) {
	return nil, errUnavailable
}

// BeginChannel creates a channel, which the following messages and subscriptions belong to.
func (im *Importer) BeginChannel(ctx context.Context, name string) error { return errUnavailable }

// AddMessage copies a message. Sequences must rise, and may have gaps.
func (im *Importer) AddMessage(ctx context.Context, m ImportedMessage) error { return errUnavailable }

// AddSubscription adds a subscription.
func (im *Importer) AddSubscription(s ImportedSubscription) {}

// EndChannel completes the channel. last is its highest sequence ever, or 0 for that of its last message.
func (im *Importer) EndChannel(ctx context.Context, last uint64) error { return errUnavailable }

// AddClient adds a client, at any time before Commit.
func (im *Importer) AddClient(c ImportedClient) {}

// Commit completes the import durably.
func (im *Importer) Commit(ctx context.Context, info ImportedInfo) error { return errUnavailable }

// Abort removes what was imported.
func (im *Importer) Abort(ctx context.Context) error { return errUnavailable }
