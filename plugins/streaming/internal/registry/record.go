package registry

import (
	"crypto/sha256"
	"fmt"
	"strconv"
)

// Record is a value of the registry.
type Record interface {
	key() string
	// code passes each field to c, which encodes or decodes it.
	code(c *codec)
}

// Key returns the key of a record, which is a filter for [Registry.Load].
func Key(r Record) string { return r.key() }

// Info identifies a server. Clients keep using its subjects after a restart.
type Info struct {
	ClusterID                                                   string
	Discovery, Publish, Subscribe, Unsubscribe, Close, SubClose string
	AckPrefix                                                   string // of ack inboxes, with its final dot
	Source                                                      string // of the import that filled the store
}

func (*Info) key() string { return "info" }

func (i *Info) code(c *codec) {
	c.strings(&i.ClusterID, &i.Discovery, &i.Publish, &i.Subscribe, &i.Unsubscribe, &i.Close, &i.SubClose,
		&i.AckPrefix, &i.Source)
}

// Client is a registered client.
type Client struct {
	ID, HeartbeatInbox, ConnID string
}

func (r *Client) key() string   { return hashedKey("client", r.ID) }
func (r *Client) code(c *codec) { c.strings(&r.ID, &r.HeartbeatInbox, &r.ConnID) }

// Group is a position in a channel: a queue group, or a single subscription as a group of one.
type Group struct {
	ID          uint64
	Channel     string
	DurableName string // of a durable that is not a queue group
	Queue       string // "durable:group" if it is durable
	Durable     bool
	Offline     bool // Members has only the last member, which has left
	LastSent    uint64
	Members     []Member

	// Saved is when a loaded record was written, in Unix nanoseconds. It is the time of the record's message.
	Saved int64
}

// Member is a subscription.
type Member struct {
	ClientID, Inbox, AckInbox string
	MaxInFlight, AckWait      uint64   // AckWait is in seconds
	Pending                   []uint64 // sent and not acknowledged, ascending
}

func (g *Group) key() string { return "group." + strconv.FormatUint(g.ID, 10) }

func (g *Group) code(c *codec) {
	c.numbers(&g.ID)
	c.strings(&g.Channel, &g.DurableName, &g.Queue)
	c.flags(&g.Durable, &g.Offline)
	c.numbers(&g.LastSent)
	codeList(c, &g.Members, func(m *Member) {
		c.strings(&m.ClientID, &m.Inbox, &m.AckInbox)
		c.numbers(&m.MaxInFlight, &m.AckWait)
		c.sequences(&m.Pending)
	})
}

// Channel is a channel of a cluster. Without a name it describes the replication group of the registry.
type Channel struct {
	Name     string
	StreamID string // 15 bytes
	Created  uint64 // Unix nanoseconds
	Founders []Node // of its replication group
}

func (r *Channel) key() string { return hashedKey("channel", r.Name) }

func (r *Channel) code(c *codec) {
	c.strings(&r.Name, &r.StreamID)
	c.numbers(&r.Created)
	codeList(c, &r.Founders, func(n *Node) { n.code(c) })
}

// Bridge says that a leader of the cluster has had a bridge entry for a channel.
type Bridge struct {
	Channel, Stream string
}

func (r *Bridge) key() string   { return hashedKey("bridge", r.Channel) }
func (r *Bridge) code(c *codec) { c.strings(&r.Channel, &r.Stream) }

// Node is a node of a cluster.
type Node struct {
	ID          string
	Incarnation uint64 // of its store
}

func (*Node) key() string { return "node" }

func (n *Node) code(c *codec) {
	c.strings(&n.ID)
	c.numbers(&n.Incarnation)
}

// Nodes lists the IDs of the nodes that a cluster should have.
type Nodes struct{ IDs []string }

func (*Nodes) key() string     { return "nodes" }
func (n *Nodes) code(c *codec) { codeList(c, &n.IDs, func(id *string) { c.strings(id) }) }

// hashedKey makes a short, valid subject of a name of any length and content.
func hashedKey(kind, name string) string {
	sum := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%s.%x", kind, sum[:16])
}
