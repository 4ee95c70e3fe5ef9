package jetstream

import "github.com/trellismq/trellis/plugins/jetstream/api"

// endpoints are the calls of the API, by what stands behind the prefix in their subjects.
var endpoints = []endpoint{
	{pattern: "INFO", reads: true, answer: call("account_info_response", (*request).accountInfo)},
	{pattern: "ACCOUNT.PURGE.*", system: true, answer: purgeAccount},

	{pattern: "STREAM.CREATE.*", catalog: true, answer: call("stream_create_response", (*request).createStream)},
	{pattern: "STREAM.UPDATE.*", catalog: true, answer: call("stream_update_response", (*request).updateStream)},
	{pattern: "STREAM.NAMES", reads: true, answer: call("stream_names_response", (*request).streamNames)},
	{pattern: "STREAM.LIST", reads: true, answer: call("stream_list_response", (*request).listStreams)},
	{pattern: "STREAM.INFO.*", reads: true, answer: call("stream_info_response", (*request).streamInfo)},
	{pattern: "STREAM.DELETE.*", catalog: true, answer: call("stream_delete_response", (*request).deleteStream)},
	{pattern: "STREAM.PURGE.*", answer: call("stream_purge_response", (*request).purgeStream)},
	{
		pattern: "STREAM.MSG.GET.*", quiet: true, readsMessage: true,
		answer: call("stream_msg_get_response", (*request).getMessage),
	},
	{pattern: "STREAM.MSG.DELETE.*", answer: call("stream_msg_delete_response", (*request).deleteMessage)},
	{pattern: "STREAM.SNAPSHOT.*", answer: call("stream_snapshot_response", (*request).snapshotStream)},
	{pattern: "STREAM.RESTORE.*", catalog: true, answer: call("stream_restore_response", (*request).restoreStream)},

	{pattern: "CONSUMER.CREATE.*", answer: call("consumer_create_response", (*request).createConsumer)},
	{pattern: "CONSUMER.CREATE.*.*", answer: call("consumer_create_response", (*request).createConsumer)},
	{pattern: "CONSUMER.CREATE.*.*.>", answer: call("consumer_create_response", (*request).createConsumer)},
	{pattern: "CONSUMER.DURABLE.CREATE.*.*", answer: call("consumer_create_response", (*request).createDurable)},
	{pattern: "CONSUMER.NAMES.*", reads: true, answer: call("consumer_names_response", (*request).consumerNames)},
	{pattern: "CONSUMER.LIST.*", reads: true, answer: call("consumer_list_response", (*request).listConsumers)},
	{pattern: "CONSUMER.INFO.*.*", reads: true, answer: call("consumer_info_response", (*request).consumerInfo)},
	{pattern: "CONSUMER.DELETE.*.*", answer: call("consumer_delete_response", (*request).deleteConsumer)},
	{pattern: "CONSUMER.PAUSE.*.*", answer: call("consumer_pause_response", (*request).pauseConsumer)},
	{pattern: "CONSUMER.UNPIN.*.*", answer: call("consumer_unpin_response", (*request).unpinClient)},
	{pattern: "CONSUMER.RESET.*.*", quiet: true, answer: knownConsumer(call("consumer_reset_response", (*request).resetConsumer))},
	{pattern: "CONSUMER.LEADER.STEPDOWN.*.*", answer: clustersOnly("consumer_leader_stepdown_response")},
	{pattern: "CONSUMER.PEER.REMOVE.*.*", answer: clustersOnly("consumer_remove_peer_response")},
	{pattern: "CONSUMER.PEER.EVACUATE.*.*", answer: clustersOnly("consumer_evacuate_peer_response")},

	{pattern: "STREAM.LEADER.STEPDOWN.*", answer: clustersOnly("stream_leader_stepdown_response")},
	{pattern: "STREAM.PEER.REMOVE.*", answer: clustersOnly("stream_remove_peer_response")},
	{pattern: "STREAM.PEER.EVACUATE.*", answer: clustersOnly("stream_evacuate_peer_response")},
	{pattern: "STREAM.CANCEL_MOVE.*", answer: clustersOnly("stream_cancel_move_response")},
}

// clustersOnly answers what a single server cannot do.
func clustersOnly(responseType string) func(*request) api.Answer {
	return func(*request) api.Answer {
		response := &api.Response{Error: api.ErrClusterRequired}
		response.Name(responseType)
		return response
	}
}
