package jetstream

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/migration/transfer"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// endpoint is one operation of the API.
type endpoint struct {
	pattern string // matches its subjects without the API prefix; the first wildcard stands for the stream
	access  dispatch.Access

	quiet      bool // a success is neither counted nor audited
	secret     bool // the audit advisory leaves out the request
	systemOnly bool // other accounts get no response
	ownAccount bool // with systemOnly: the account that the first wildcard names gets one too
	// marks are those that the handler checks in request.limits. The second wildcard then stands for a consumer.
	marks acceptedMarks

	// These apply in a cluster.
	servedBy    executor
	idempotent  bool // it writes, and may be sent again if its outcome is unknown
	needsClient bool // its handler needs to know the client

	handle    handler // nil if a single server sends no response
	clustered handler // replaces handle in a cluster, if set
}

// executor says which server of a cluster executes a request.
type executor uint8

const (
	streamLeader executor = iota
	metaLeader
	placedServer // one that may hold the stream in the request
	anyServer    // the one that receives it
)

func (e *endpoint) reads() bool { return e.access.Reads() }

// repeatable reports whether executing a request twice does no harm.
func (e *endpoint) repeatable() bool { return e.reads() || e.idempotent }

// delaysTransfer reports whether a request to a stream's leader must end before a planned change of leader, because it
// cannot be repeated. Those with a handler for clusters are exempt, as they cause such changes.
func (e *endpoint) delaysTransfer() bool { return !e.repeatable() && e.clustered == nil }

// A handler returns the response to a request, or nil to send none.
type handler func(*request) api.Answer

// Short names for the table.
const (
	readsAccount   = dispatch.ReadAccount
	readsStream    = dispatch.ReadStream
	readsMessages  = dispatch.ReadMessages
	readsConsumer  = dispatch.ReadConsumer
	writesCatalog  = dispatch.WriteCatalog
	writesConsumer = dispatch.WriteConsumer
)

// endpoints lists the API. The default access is dispatch.WriteStream, and the default executor the stream's leader.
var endpoints = []endpoint{
	{
		pattern: "INFO", access: readsAccount, servedBy: metaLeader,
		handle:    typed("account_info", (*request).accountInfo),
		clustered: typed("account_info", (*request).clusterAccountInfo),
	},
	{
		pattern: "ACCOUNT.PURGE.*", systemOnly: true, servedBy: metaLeader, idempotent: true,
		handle: (*request).purgeAccount,
	},
	{
		pattern: "ACCOUNT.STREAM.LIST", access: readsAccount, quiet: true, systemOnly: true, servedBy: anyServer,
		handle:    typed("account_stream_list", (*request).listAllStreams),
		clustered: typed("account_stream_list", (*request).listAllAssigned),
	},

	{
		pattern: "STREAM.CREATE.*", access: writesCatalog, servedBy: metaLeader, idempotent: true,
		handle:    typed("stream_create", (*request).createStream),
		clustered: typed("stream_create", (*request).assignStream),
	},
	{
		pattern: "STREAM.UPDATE.*", access: writesCatalog, servedBy: metaLeader, idempotent: true,
		handle:    typed("stream_update", (*request).updateStream),
		clustered: typed("stream_update", (*request).reassignStream),
	},
	{
		pattern: "STREAM.DELETE.*", access: writesCatalog, servedBy: metaLeader,
		handle:    typed("stream_delete", (*request).deleteStream),
		clustered: typed("stream_delete", (*request).unassignStream),
	},
	{
		pattern: "STREAM.RESTORE.*", access: writesCatalog, servedBy: placedServer, needsClient: true,
		handle: typed("stream_restore", (*request).restoreStream),
	},
	{
		pattern: transfer.Endpoint("*", transfer.Check), access: readsStream, servedBy: metaLeader,
		handle: typed("stream_restore_check", (*request).checkMigration),
	},
	migrating(transfer.Write, (*request).writeMigrated),
	migrating(transfer.Prepare, (*request).prepareMigrated),
	migrating(transfer.Open, (*request).openMigrated),
	{
		pattern: "STREAM.NAMES", access: readsAccount, servedBy: metaLeader,
		handle:    typed("stream_names", (*request).streamNames),
		clustered: typed("stream_names", (*request).assignedNames),
	},
	{
		pattern: "STREAM.LIST", access: readsAccount, servedBy: metaLeader,
		handle:    typed("stream_list", (*request).listStreams),
		clustered: typed("stream_list", (*request).listAssigned),
	},
	{pattern: "STREAM.INFO.*", access: readsStream, handle: typed("stream_info", (*request).streamInfo)},
	{
		pattern: "STREAM.TRANSFERS.*", access: readsStream, quiet: true,
		handle: typed("stream_transfers", (*request).listTransfers),
	},
	{pattern: "STREAM.PURGE.*", access: dispatch.PurgeMessages, handle: typed("stream_purge", (*request).purgeStream)},
	{
		pattern: "STREAM.PURGE.*.LOST", idempotent: true,
		handle: typed("stream_declare_lost", (*request).declareLost),
	},
	{pattern: "STREAM.SNAPSHOT.*", needsClient: true, handle: typed("stream_snapshot", (*request).snapshotStream)},
	{
		pattern: "STREAM.MSG.DELETE.*", access: dispatch.DeleteMessage,
		handle: typed("stream_msg_delete", (*request).deleteMessage),
	},
	{
		pattern: "STREAM.MSG.GET.*", access: readsMessages, quiet: true,
		handle: typed("stream_msg_get", (*request).getMessage),
	},

	{
		pattern: "CONSUMER.CREATE.*", access: writesConsumer, needsClient: true,
		handle: typed("consumer_create", (*request).createConsumer),
	},
	{
		pattern: "CONSUMER.CREATE.*.*", access: writesConsumer, idempotent: true, needsClient: true,
		marks: marksOfCreation, handle: typed("consumer_create", (*request).createConsumer),
	},
	{
		pattern: "CONSUMER.CREATE.*.*.>", access: writesConsumer, idempotent: true, needsClient: true,
		marks: marksWithName, handle: typed("consumer_create", (*request).createConsumer),
	},
	{
		pattern: "CONSUMER.DURABLE.CREATE.*.*", access: writesConsumer, idempotent: true, needsClient: true,
		marks: marksWithName, handle: typed("consumer_create", (*request).createDurable),
	},
	{
		pattern: "CONSUMER.NAMES.*", access: readsStream,
		handle: orRecorded("consumer_names", (*request).consumerNames, (*request).recordedConsumerNames),
	},
	{
		pattern: "CONSUMER.LIST.*", access: readsStream,
		handle: orRecorded("consumer_list", (*request).listConsumers, (*request).listRecordedConsumers),
	},
	{
		pattern: "CONSUMER.INFO.*.*", access: readsConsumer, marks: ownersMark,
		handle: typed("consumer_info", (*request).consumerInfo),
	},
	{
		pattern: "CONSUMER.UNACKED.*.*", access: readsConsumer, quiet: true,
		handle: typed("consumer_unacked", (*request).listUnacked),
	},
	{
		pattern: "CONSUMER.DELETE.*.*", access: writesConsumer, marks: ownersMark,
		handle: typed("consumer_delete", (*request).deleteConsumer),
	},
	{
		pattern: "CONSUMER.PAUSE.*.*", access: writesConsumer, idempotent: true,
		handle: typed("consumer_pause", (*request).pauseConsumer),
	},
	{pattern: "CONSUMER.UNPIN.*.*", access: writesConsumer, handle: typed("consumer_unpin", (*request).unpinConsumer)},
	{
		pattern: "CONSUMER.RESET.*.*", access: writesConsumer, quiet: true,
		handle: ifConsumerExists(typed("consumer_reset", (*request).resetConsumer)),
	},

	clusterOnly("CONSUMER.LEADER.STEPDOWN.*.*", streamLeader, "consumer_leader_stepdown", (*request).stepDownConsumer),
	clusterOnly("CONSUMER.PEER.REMOVE.*.*", streamLeader, "consumer_remove_peer", (*request).replaceConsumerPeer),
	clusterOnly("CONSUMER.PEER.EVACUATE.*.*", streamLeader, "consumer_evacuate_peer", (*request).replaceConsumerPeer),
	clusterOnly("STREAM.LEADER.STEPDOWN.*", streamLeader, "stream_leader_stepdown", (*request).stepDownStream),
	clusterOnly("STREAM.PEER.REMOVE.*", metaLeader, "stream_remove_peer", (*request).replacePeer),
	clusterOnly("STREAM.PEER.EVACUATE.*", metaLeader, "stream_evacuate_peer", (*request).replacePeer),
	clusterOnly("STREAM.CANCEL_MOVE.*", metaLeader, "stream_cancel_move", (*request).cancelStreamMove),

	administrative("META.LEADER.STEPDOWN", typed("meta_leader_stepdown", (*request).stepDownMeta)),
	administrative("SERVER.REMOVE", typed("meta_server_remove", (*request).removeServer)),
	administrative("SERVER.EVACUATE", typed("meta_server_evacuate", (*request).evacuateServer)),
	{
		pattern: "META.RESCUE", systemOnly: true, servedBy: anyServer,
		clustered: typed("meta_rescue", (*request).rescueMeta),
	},
	{
		pattern: "ACCOUNT.STREAM.MOVE.*.*", systemOnly: true, ownAccount: true, servedBy: metaLeader,
		clustered: typed("stream_update", (*request).moveStream),
	},
	{
		pattern: "ACCOUNT.STREAM.CANCEL_MOVE.*.*", systemOnly: true, ownAccount: true, servedBy: metaLeader,
		clustered: typed("stream_cancel_move", (*request).cancelAccountMove),
	},
}

// clusterOnly returns an endpoint that a single server rejects.
func clusterOnly[R any, P answer[R]](
	pattern string, by executor, operation string, fill func(*request, P) error,
) endpoint {
	reject := func(*request) api.Answer { return errorResponse(operation, api.ErrClusterRequired) }
	return endpoint{pattern: pattern, servedBy: by, handle: reject, clustered: typed(operation, fill)}
}

// migrating returns an endpoint that changes a closed copy. The audit advisory of a write would repeat its messages.
func migrating(operation string, fill func(*request, *transfer.Response) error) endpoint {
	return endpoint{
		pattern: transfer.Endpoint("*", operation), quiet: operation == transfer.Write,
		secret: operation == transfer.Write, handle: typed("stream_restore_"+strings.ToLower(operation), fill),
	}
}

// administrative returns an endpoint of the meta leader for the system account.
func administrative(pattern string, clustered handler) endpoint {
	return endpoint{pattern: pattern, systemOnly: true, servedBy: metaLeader, clustered: clustered}
}

// findEndpoint returns the endpoint for a subject without the API prefix, or nil.
func findEndpoint(name string) *endpoint { return findIn(endpoints, name) }

func findIn(table []endpoint, name string) *endpoint {
	for i := range table {
		if subject.Matches(table[i].pattern, name) {
			return &table[i]
		}
	}
	return nil
}

// args returns the parts of a matching subject that the pattern's wildcards stand for.
func (e *endpoint) args(name string) (args []string) {
	for token := range strings.SplitSeq(e.pattern, ".") {
		if token == ">" {
			return append(args, name)
		}
		var value string
		if value, name, _ = strings.Cut(name, "."); token == "*" {
			args = append(args, value)
		}
	}
	return args
}

// answer is a pointer to a response of type R.
type answer[R any] interface {
	*R
	api.Answer
}

// typed makes a handler of a function that fills in a response of type R, whose schema is named after the operation. If
// the function fails, the client gets only the error.
func typed[R any, P answer[R]](operation string, fill func(*request, P) error) handler {
	schema := operation + "_response"
	return func(r *request) api.Answer {
		response := P(new(R))
		var err error
		switch {
		case wire.NeedsNewerAPI(r.header):
			err = api.ErrRequiredAPILevel
		case r.account == nil && !r.systemOnly && r.duringStart:
			err = api.ErrClusterNotAvailable
		case r.account == nil && !r.systemOnly:
			err = r.js.notEnabled(r.accountName)
		case r.unavailable != nil && r.unavailable != api.ErrStreamNotFound: // the handler reports that in its turn
			err = r.unavailable
		default:
			err = fill(r, response)
		}
		if errors.Is(err, engine.ErrUnreadable) {
			r.js.Log.Warn("An API request failed", "account", r.accountName, "error", err)
		}
		if err != nil {
			response = new(R)
			response.Head().Error = wire.ClientError(err, api.ErrStreamGeneral)
		}
		response.Head().Name(schema)
		return response
	}
}

// ifConsumerExists sends no response to a request about a consumer that does not exist.
func ifConsumerExists(next handler) handler {
	return func(r *request) api.Answer {
		if r.account != nil {
			if _, err := r.consumer(); err != nil && err != api.ErrClusterNotAvailable {
				return nil
			}
		}
		return next(r)
	}
}

func errorResponse(operation string, err *api.Error) api.Answer {
	response := &api.Response{Error: err}
	response.Name(operation + "_response")
	return response
}
