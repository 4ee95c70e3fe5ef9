package delivery

// Kind is the type of connection behind a source or target.
type Kind uint8

// The kinds.
const (
	KindClient Kind = iota
	KindRouter
	KindGateway
	KindLeaf
	KindService // in this process, such as JetStream or the system services
	NumKinds
)

// reaches says which kind of source may send to which kind of target. A message from a route or gateway is not sent
// on to a third server.
var reaches = [NumKinds][NumKinds]bool{
	KindClient:  {KindClient: true, KindRouter: true, KindGateway: true, KindLeaf: true, KindService: true},
	KindRouter:  {KindClient: true, KindLeaf: true, KindService: true},
	KindGateway: {KindClient: true, KindLeaf: true, KindService: true},
	KindLeaf:    {KindClient: true, KindRouter: true, KindGateway: true, KindLeaf: true, KindService: true},
	KindService: {KindClient: true, KindRouter: true, KindGateway: true, KindLeaf: true, KindService: true},
}

// appliesMappings says to which sources an account's subject mappings apply.
var appliesMappings = [NumKinds]bool{KindClient: true, KindLeaf: true}

// maxQueueRank is the highest result of queueRank.
const maxQueueRank = 2

// queueRank orders the members of a queue group; a higher rank gets a message only if no lower one accepts it. Local
// messages are spread over the whole cluster, while those from other servers prefer local members.
func queueRank(source, target Kind) int {
	switch {
	case target == KindClient || target == KindService:
		return 0
	case target == KindRouter && (source == KindClient || source == KindService):
		return 0
	case target == KindLeaf:
		return 1
	default:
		return maxQueueRank
	}
}
