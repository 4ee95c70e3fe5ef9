package delivery

import (
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/netio"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// profile says who sends a source's messages. Every component reads it, and it depends on none of them.
type profile struct {
	// These are fixed before the first message.
	dispatcher *Dispatcher
	kind       Kind
	sendsFor   sendsFor
	shared     bool                // see SourceConfig.Shared
	origin     uint64              // the server that the messages come from; its subscriptions do not get them
	connType   auth.ConnectionType // what transforms see
	link       *netio.Link         // never nil
	sender     Sender              // never nil
	own        *Target             // the target of the same connection; sendsFor says who has one
	peer       *Target             // the server that the messages come from; set if isPeer
	leaf       *LeafLink           // of peer; set if isLeaf

	// reachesServices says on which subjects services may get messages. If it is nil, they may on all.
	reachesServices func(subject []byte) bool

	account *Account // nil until Bind
	echo    bool     // own receives the source's messages
	number  uint64   // unique in the process; 0 until id is first called

	// These describe the current message.
	cluster          []byte              // of the leaf node that it comes from; may be empty
	backlogPublisher *transform.Identity // who has published it, for forBacklog; nil if that is unknown
}

// id returns a number that no other source of the process has.
func (pr *profile) id() uint64 {
	if pr.number == 0 {
		pr.number = lastSourceID.Add(1)
	}
	return pr.number
}

// canWait reports whether the source has the messages of clients, and may be held until a receiver has room.
func (pr *profile) canWait() bool {
	fromClients := pr.kind == KindClient && pr.isConnection() || pr.waitsLikeClient()
	return fromClients && !pr.dispatcher.limits.Load().NoStall
}

// canStall reports whether congested receivers may hold the source back.
func (pr *profile) canStall() bool {
	return pr.kind == KindClient || pr.isPeer() || pr.waitsLikeClient()
}

func (pr *profile) isMQTT() bool { return pr.connType == auth.MQTT || pr.connType == auth.MQTTWS }

// identity returns who publishes the source's messages. It returns nil if that is unknown, or not among reads.
func (pr *profile) identity(reads transform.Parts) *transform.Identity {
	switch {
	case reads&transform.Publisher == 0:
		return nil
	case pr.sendsFor == forBacklog:
		return pr.backlogPublisher
	}
	return pr.sender.Identity()
}

func (pr *profile) publishHookPoint() pipeline.HookPoint {
	return pipeline.HookPoint{Hook: transform.OnPublish, Account: pr.account.name, Connection: pr.connType}
}

// carriesReaderTraffic reports whether a message on a reader's subject may pass from a source to a subscription. No
// client may send one, and no other client, stream or account may get it.
func (pr *profile) carriesReaderTraffic(sub *Subscription) bool {
	towardsReader := sub.target.isReader() || sub.target.peer != nil
	return pr.kind != KindClient && sub.shadowOf == nil && towardsReader
}

var lastSourceID atomic.Uint64
