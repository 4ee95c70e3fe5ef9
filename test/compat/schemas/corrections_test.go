package schemas

import "slices"

// systemAnswer is how nats-server turns the system account away. No schema is published for it.
const systemAnswer = answerType + "system_response"

// removeConsumerPeer has no published schema either. It has the members of the same response for streams.
const removeConsumerPeer = answerType + "consumer_remove_peer_response"

// borrowed are the types whose schemas stand in for those that are missing.
var borrowed = map[string]string{
	systemAnswer:       answerType + "stream_delete_response",
	removeConsumerPeer: answerType + "stream_remove_peer_response",
}

// corrections are of schemas that contradict what nats-server sends and jsm.go reads.
var corrections = map[string]func(schema map[string]any){
	advisoryType + "nak": numbered, advisoryType + "terminated": numbered,
	advisoryType + "consumer_group_pinned": serverless, advisoryType + "consumer_group_unpinned": serverless,
	advisoryType + "stream_batch_abandoned": unsupported, answerType + "consumer_unpin_response": plainError,
	answerType + "stream_names_response": paddedError, answerType + "stream_list_response": paddedError,
	answerType + "consumer_names_response": paddedError, answerType + "consumer_list_response": paddedError,
	answerType + "consumer_pause_response": paddedError, systemAnswer: onlyRefusal,
	answerType + "account_purge_response": paddedError,
	removeConsumerPeer:                    func(schema map[string]any) { property(schema, "type")["const"] = removeConsumerPeer },
}

// numbered: a sequence is a number and not a text.
func numbered(schema map[string]any) {
	property(schema, "consumer_seq")["type"] = "integer"
}

// serverless: no server is named.
func serverless(schema map[string]any) {
	schema["required"] = slices.DeleteFunc(schema["required"].([]any), func(name any) bool { return name == "server" })
}

// unsupported: a batch is also abandoned for asking too high a level of the API.
func unsupported(schema map[string]any) {
	reason := property(schema, "reason")
	reason["enum"] = append(reason["enum"].([]any), "unsupported")
}

// plainError: an error is not wrapped in another one.
func plainError(schema map[string]any) {
	schema["properties"].(map[string]any)["error"] = property(property(schema, "error"), "error")
}

// paddedError: an error comes with the empty members of a success, where the schema wants one or the other.
func paddedError(schema map[string]any) {
	for _, choice := range schema["oneOf"].([]any) {
		if choice := choice.(map[string]any); property(choice, "error") == nil {
			choice["not"] = map[string]any{"required": []any{"error"}}
		}
	}
}

// onlyRefusal: the answer to the system account is an error like any other.
func onlyRefusal(schema map[string]any) {
	property(schema, "type")["const"], schema["required"] = systemAnswer, []any{"type", "error"}
}

// property returns the schema of a member, or nil.
func property(schema map[string]any, name string) map[string]any {
	member, _ := schema["properties"].(map[string]any)[name].(map[string]any)
	return member
}
