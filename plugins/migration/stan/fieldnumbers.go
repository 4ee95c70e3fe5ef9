package stan

// The protobuf field numbers of the messages that nats-streaming-server stores. Only the fields that are read are
// named.

// ServerInfo.
const (
	serverClusterID   = 1
	serverDiscovery   = 2
	serverPublish     = 3
	serverSubscribe   = 4
	serverUnsubscribe = 5
	serverClose       = 6
	serverSubClose    = 7
	serverNodeID      = 9
)

// ClientInfo.
const (
	clientID             = 1
	clientHeartbeatInbox = 2
	clientConnID         = 3
)

// MsgProto.
const (
	msgSequence  = 1
	msgSubject   = 2
	msgReply     = 3
	msgData      = 4
	msgTimestamp = 5
)

// SubState.
const (
	subID          = 1
	subClientID    = 2
	subQueueGroup  = 3
	subInbox       = 4
	subAckInbox    = 5
	subMaxInFlight = 6
	subAckWait     = 7
	subDurableName = 8
	subLastSent    = 9
	subIsDurable   = 10
	subIsClosed    = 11
)

// SubStateUpdate, and SubStateDelete, which has only the ID.
const (
	subUpdateID       = 1
	subUpdateSequence = 2
)

// RaftSnapshot.
const (
	snapshotClients  = 1
	snapshotChannels = 2
)

// ChannelSnapshot.
const (
	channelSnapshotName          = 1
	channelSnapshotFirst         = 2
	channelSnapshotLast          = 3
	channelSnapshotSubscriptions = 4
	channelSnapshotID            = 6
)

// SubscriptionSnapshot.
const (
	subSnapshotState       = 1
	subSnapshotAcksPending = 2
)

// RaftOperation.
const (
	operationType             = 1
	operationPublishBatch     = 2
	operationSubscribe        = 3
	operationUnsubscribe      = 4
	operationSentAndAck       = 5
	operationClientConnect    = 7
	operationClientDisconnect = 8
	operationChannel          = 9
	operationChannelID        = 10
)

// Batch.
const batchMessages = 1

// AddSubscription.
const (
	addSubRequest  = 1
	addSubAckInbox = 2
)

// SubscriptionRequest.
const (
	subRequestClientID      = 1
	subRequestSubject       = 2
	subRequestQueueGroup    = 3
	subRequestInbox         = 4
	subRequestMaxInFlight   = 5
	subRequestAckWait       = 6
	subRequestDurableName   = 7
	subRequestStartSequence = 11
)

// UnsubscribeRequest.
const (
	unsubRequestSubject = 2
	unsubRequestInbox   = 3
)

// SubSentAndAck.
const (
	sentAndAckChannel  = 1
	sentAndAckAckInbox = 2
	sentAndAckSent     = 3
	sentAndAckAcked    = 4
)

// AddClient.
const (
	addClientRequest = 1
	addClientRefresh = 2
)

// ConnectRequest.
const (
	connectRequestClientID       = 1
	connectRequestHeartbeatInbox = 2
	connectRequestConnID         = 4
)

// CloseRequest.
const closeRequestClientID = 1
