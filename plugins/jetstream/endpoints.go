package jetstream

import (
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// endpoint is one operation of the API.
type endpoint struct {
	pattern string // matches its subjects without the API prefix; the first wildcard stands for the stream
	access  dispatch.Access

	slow       bool // it only reads, but from the store, so it runs in the write queue
	quiet      bool // a success is neither counted nor audited
	systemOnly bool // other accounts get no response

	handle handler
}

// A handler returns the response to a request, or nil to send none.
type handler func(*request) api.Answer

// Short names for the table.
const (
	readsAccount  = dispatch.ReadAccount
	readsStream   = dispatch.ReadStream
	writesCatalog = dispatch.WriteCatalog
)

// endpoints lists the API. The default access is dispatch.WriteStream.
var endpoints = []endpoint{
	{pattern: "INFO", access: readsAccount, handle: typed("account_info", (*request).accountInfo)},
	{pattern: "ACCOUNT.PURGE.*", systemOnly: true, handle: (*request).purgeAccount},

	{pattern: "STREAM.CREATE.*", access: writesCatalog, handle: typed("stream_create", (*request).createStream)},
	{pattern: "STREAM.UPDATE.*", access: writesCatalog, handle: typed("stream_update", (*request).updateStream)},
	{pattern: "STREAM.DELETE.*", access: writesCatalog, handle: typed("stream_delete", (*request).deleteStream)},
	{pattern: "STREAM.RESTORE.*", access: writesCatalog, handle: typed("stream_restore", (*request).restoreStream)},
	{pattern: "STREAM.NAMES", access: readsAccount, handle: typed("stream_names", (*request).streamNames)},
	{pattern: "STREAM.LIST", access: readsAccount, handle: typed("stream_list", (*request).listStreams)},
	{pattern: "STREAM.INFO.*", access: readsStream, handle: typed("stream_info", (*request).streamInfo)},
	{pattern: "STREAM.PURGE.*", handle: typed("stream_purge", (*request).purgeStream)},
	{pattern: "STREAM.SNAPSHOT.*", handle: typed("stream_snapshot", (*request).snapshotStream)},
	{pattern: "STREAM.MSG.DELETE.*", handle: typed("stream_msg_delete", (*request).deleteMessage)},
	{
		pattern: "STREAM.MSG.GET.*", access: readsStream, slow: true, quiet: true,
		handle: typed("stream_msg_get", (*request).getMessage),
	},

	{pattern: "CONSUMER.CREATE.*", handle: typed("consumer_create", (*request).createConsumer)},
	{pattern: "CONSUMER.CREATE.*.*", handle: typed("consumer_create", (*request).createConsumer)},
	{pattern: "CONSUMER.CREATE.*.*.>", handle: typed("consumer_create", (*request).createConsumer)},
	{pattern: "CONSUMER.DURABLE.CREATE.*.*", handle: typed("consumer_create", (*request).createDurable)},
	{pattern: "CONSUMER.NAMES.*", access: readsStream, handle: typed("consumer_names", (*request).consumerNames)},
	{pattern: "CONSUMER.LIST.*", access: readsStream, handle: typed("consumer_list", (*request).listConsumers)},
	{pattern: "CONSUMER.INFO.*.*", access: readsStream, handle: typed("consumer_info", (*request).consumerInfo)},
	{pattern: "CONSUMER.DELETE.*.*", handle: typed("consumer_delete", (*request).deleteConsumer)},
	{pattern: "CONSUMER.PAUSE.*.*", handle: typed("consumer_pause", (*request).pauseConsumer)},
	{pattern: "CONSUMER.UNPIN.*.*", handle: typed("consumer_unpin", (*request).unpinConsumer)},
	{
		pattern: "CONSUMER.RESET.*.*", quiet: true,
		handle: ifConsumerExists(typed("consumer_reset", (*request).resetConsumer)),
	},

	{pattern: "CONSUMER.LEADER.STEPDOWN.*.*", handle: needsCluster("consumer_leader_stepdown")},
	{pattern: "CONSUMER.PEER.REMOVE.*.*", handle: needsCluster("consumer_remove_peer")},
	{pattern: "CONSUMER.PEER.EVACUATE.*.*", handle: needsCluster("consumer_evacuate_peer")},
	{pattern: "STREAM.LEADER.STEPDOWN.*", handle: needsCluster("stream_leader_stepdown")},
	{pattern: "STREAM.PEER.REMOVE.*", handle: needsCluster("stream_remove_peer")},
	{pattern: "STREAM.PEER.EVACUATE.*", handle: needsCluster("stream_evacuate_peer")},
	{pattern: "STREAM.CANCEL_MOVE.*", handle: needsCluster("stream_cancel_move")},
}

// findEndpoint returns the endpoint for a subject without the API prefix, or nil.
func findEndpoint(name string) *endpoint {
	for i := range endpoints {
		if subject.Matches(endpoints[i].pattern, name) {
			return &endpoints[i]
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

// typed makes a handler of a function that fills in a response of type R, whose schema is named after the operation. If
// the function fails, the client gets only the error.
func typed[R any, P interface {
	*R
	api.Answer
}](operation string, fill func(*request, P) error) handler {
	schema := operation + "_response"
	return func(r *request) api.Answer {
		response := P(new(R))
		var err error
		switch {
		case wire.NeedsNewerAPI(r.header):
			err = api.ErrRequiredAPILevel
		case r.account == nil:
			err = api.ErrNotEnabledForAccount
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
			if _, err := r.consumer(); err != nil {
				return nil
			}
		}
		return next(r)
	}
}

// needsCluster rejects an operation that a single server does not have.
func needsCluster(operation string) handler {
	return func(*request) api.Answer { return errorResponse(operation, api.ErrClusterRequired) }
}

func errorResponse(operation string, err *api.Error) api.Answer {
	response := &api.Response{Error: err}
	response.Name(operation + "_response")
	return response
}
