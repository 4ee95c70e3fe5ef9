package server

import "errors"

// Errors whose texts clients know.
var (
	errInvalidConnect   = errors.New("stan: invalid connection request")
	errInvalidClientID  = errors.New("stan: invalid clientID: only alphanumeric and `-` or `_` characters allowed")
	errClientRegistered = errors.New("stan: clientID already registered")
	errClientReplaced   = errors.New("client has been replaced or is no longer registered")
	errUnknownClient    = errors.New("stan: unknown clientID")
	errInvalidClose     = errors.New("stan: invalid close request")

	errInvalidPublish  = errors.New("stan: invalid publish request")
	errOtherChannel    = errors.New("stan: invalid publish request: its subject names another channel")
	errTooManyChannels = errors.New("too many channels")
	errChannelDeleting = errors.New("stan: channel is being deleted")

	errInvalidSubscribe    = errors.New("stan: invalid subscription request")
	errMissingClientID     = errors.New("stan: clientID missing")
	errInvalidAckWait      = errors.New("stan: invalid ack wait time, should be >= 1s")
	errInvalidMaxInFlight  = errors.New("stan: invalid MaxInflight, should be >= 1")
	errInvalidStart        = errors.New("stan: invalid start position")
	errInvalidSubject      = errors.New("stan: invalid subject")
	errInvalidDurableName  = errors.New("stan: durable name of a durable queue subscriber can't contain the character ':'")
	errInvalidUnsubscribe  = errors.New("stan: invalid unsubscribe request")
	errUnknownChannel      = errors.New("stan: unknown channel")
	errInvalidSubscription = errors.New("stan: invalid subscription")
)
