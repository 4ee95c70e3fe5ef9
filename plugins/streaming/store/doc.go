// Package store maps the channels and the registry of a NATS Streaming server to streams of the engine.
//
// A channel's stream has the channel's name as its configuration and as the subject of every message. The reply
// subject of a message, if any, is percent-encoded in its header Stan-Reply.
package store
