// Package rights carries the subjects on which a requester may publish to the server that executes its request.
//
// Only the requester's own server knows its permissions, and only the stream's leader knows the configuration that
// results from a request for a consumer. So each server that restricts the requester narrows a header field, and the
// leader reads it. A request without the field is unrestricted, so a client gains nothing by writing one.
//
// In the same way, a request for a snapshot carries the subjects that its requester must not read; see [HiddenField].
package rights
