package importer

// ImportOptions says where an import is written.
type ImportOptions struct {
	Store     string // as in Options
	StoreType string // as in Options
}

// ImportedInfo identifies the server whose store is imported. Running clients keep using its subjects.
type ImportedInfo struct {
	ClusterID string
	// The subjects; an empty one gets its default. Discovery includes the cluster ID.
	Discovery, Publish, Subscribe, Unsubscribe, Close, SubClose string
	// Source is any text that identifies the old store. [ImportedFrom] returns it.
	Source string
}

// ImportedClient is a registered client.
type ImportedClient struct {
	ID, HeartbeatInbox string
	ConnID             []byte
}

// ImportedMessage is a stored message.
type ImportedMessage struct {
	Sequence  uint64
	Timestamp int64 // Unix nanoseconds
	Reply     string
	Data      []byte
}

// ImportedSubscription is one subscription as nats-streaming-server stores it. The members of a queue group are
// imported one by one.
type ImportedSubscription struct {
	ClientID, Inbox, AckInbox string
	DurableName               string // of a durable that is not in a queue group
	QueueGroup                string // "durable:group" for a durable group
	Durable                   bool
	Closed                    bool // an offline durable, or the remainder of an offline durable group
	MaxInFlight, AckWait      int  // AckWait is in seconds
	LastSent                  uint64
	Pending                   []uint64 // in any order
}
