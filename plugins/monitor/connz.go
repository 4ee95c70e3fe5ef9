package monitor

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/subject"
)

// ConnState selects open or closed connections.
type ConnState int

// The states.
const (
	StateOpen ConnState = iota
	StateClosed
	StateAll
)

// phases converts the state to the broker's phases.
func (s ConnState) phases() broker.Phase {
	switch s {
	case StateClosed:
		return broker.ClosedPhase
	case StateAll:
		return broker.OpenPhase | broker.ClosedPhase
	default:
		return broker.OpenPhase
	}
}

// ConnzOptions select the connections and details of a [Connz]. The zero value selects the first 1024 open connections.
type ConnzOptions struct {
	Sort                ConnSort  `json:"sort"`
	Username            bool      `json:"auth"` // with users and accounts
	Subscriptions       bool      `json:"subscriptions"`
	SubscriptionsDetail bool      `json:"subscriptions_detail"`
	Offset              int       `json:"offset"` // below 0: 0
	Limit               int       `json:"limit"`  // 0 and below: 1024
	CID                 uint64    `json:"cid"`    // 0: any
	MQTTClient          string    `json:"mqtt_client"`
	State               ConnState `json:"state"`
	User                string    `json:"user"`
	Account             string    `json:"acc"`
	// FilterSubject selects open connections with a subscription that overlaps it;
	// it needs Account.
	FilterSubject string `json:"filter_subject"`
	// Search is a part of the name, user, account or address, in any letter case. nats-server does not have it.
	Search string `json:"search,omitempty"`
	// Type is nats, websocket, mqtt or leafnode, and Slow selects the slow consumers. nats-server has neither.
	Type string `json:"type,omitempty"`
	Slow bool   `json:"slow,omitempty"`

	filter connFilter // made from the three above
}

// Connz lists client connections (monitoring, connz).
type Connz struct {
	ServerID string    `json:"server_id"`
	Now      time.Time `json:"now"`
	NumConns int       `json:"num_connections"` // listed here
	// Total is the number of connections in the requested state and account.
	Total  int        `json:"total"`
	Offset int        `json:"offset"`
	Limit  int        `json:"limit"`
	Conns  []ConnInfo `json:"connections"`
}

// defaultLimit is the default page size.
const defaultLimit = 1024

// page returns the effective offset and limit.
func page(offset, limit int) (from, size int) {
	if limit <= 0 {
		limit = defaultLimit
	}
	return max(offset, 0), limit
}

// cut returns the part of a list that a page shows.
func cut[T any](list []T, offset, limit int) []T {
	from := min(offset, len(list))
	return list[from : from+min(limit, len(list)-from)]
}

// errFilterNeedsAccount refuses a subject filter without an account.
var errFilterNeedsAccount = errors.New("filter by subject only valid with account filtering")

func answerConnz(m *Monitor, q *query) (any, error) {
	o := ConnzOptions{Sort: ConnSort(q.text("sort")), Username: q.flag("auth")}
	o.Subscriptions, o.SubscriptionsDetail = q.detail("subs")
	o.Offset, o.Limit = q.number("offset"), q.number("limit")
	o.CID, o.State = q.unsigned("cid"), q.state("state")
	o.User = q.text("user")
	o.Account = q.text("acc")
	o.MQTTClient = q.text("mqtt_client")
	o.filter = parseConnFilter(q)
	if q.err != nil {
		return nil, q.err
	}
	return m.connPage(o)
}

// Connz lists connections, without blocking them. It returns an error for invalid options.
func (m *Monitor) Connz(o ConnzOptions) (*Connz, error) {
	o.filter = connFilter{protocol: o.Type, search: strings.ToLower(o.Search), slow: o.Slow}
	if err := o.filter.check(); err != nil {
		return nil, err
	}
	p, err := m.connPage(o)
	if err != nil {
		return nil, err
	}
	defer p.release()
	z := p.head
	if z.ServerID != "" {
		z.Conns = make([]ConnInfo, 0, z.NumConns)
	}
	for c := range p.connections() {
		var row ConnInfo
		row.describe(c, &o, z.Now)
		z.Conns = append(z.Conns, row)
	}
	return &z, nil
}

// check validates the options.
func (o *ConnzOptions) check() error {
	switch {
	case !o.Sort.valid():
		return fmt.Errorf("invalid sorting option: %s", o.Sort)
	case o.Sort.needsClosed() && o.State != StateClosed:
		return fmt.Errorf("sort by %s only valid on closed connections", o.Sort)
	case o.filters() && o.Account == "":
		return errFilterNeedsAccount
	}
	return nil
}

// filters reports whether the subject filter excludes anything.
func (o *ConnzOptions) filters() bool { return o.FilterSubject != "" && o.FilterSubject != ">" }

func (o *ConnzOptions) inAccount(c *broker.Connection) bool {
	return o.Account == "" || o.Account == accountOf(c)
}

// accountOf returns a connection's account, which is the default one before CONNECT.
func accountOf(c *broker.Connection) string {
	if c.Account == "" {
		return account.Default
	}
	return c.Account
}

// everyOpen reports whether the options select all open connections.
func (o *ConnzOptions) everyOpen() bool {
	return o.State == StateOpen && o.CID == 0 && o.User == "" && o.Account == "" && o.MQTTClient == "" &&
		!o.filters() && o.filter == connFilter{}
}

func (o *ConnzOptions) selects(c *broker.Connection) bool {
	switch {
	case o.CID > 0 && c.ID != o.CID, o.User != "" && c.User != o.User,
		o.MQTTClient != "" && (!isMQTT(c.Type) || c.Name != o.MQTTClient):
		return false
	case o.filters() && c.IsOpen():
		return slices.ContainsFunc(c.Interest(), func(s broker.Interested) bool {
			return subject.Intersects(s.Subject, o.FilterSubject)
		})
	}
	return true
}
