package system

import (
	"cmp"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/auth"
)

// advisoryHead holds the fields that every typed event begins with.
type advisoryHead struct {
	Type string    `json:"type"`
	ID   string    `json:"id"`
	Time time.Time `json:"timestamp"`
}

func (s *System) head(kind string) advisoryHead {
	return advisoryHead{Type: kind, ID: nuid.Next(), Time: s.now()}
}

// advisory is the start of the events in which the server follows the header.
type advisory struct {
	advisoryHead
	Server *serverInfo `json:"server"`
}

// The types of advisories.
const (
	typeConnect      = "io.nats.server.advisory.v1.client_connect"
	typeDisconnect   = "io.nats.server.advisory.v1.client_disconnect"
	typeAccountConns = "io.nats.server.advisory.v1.account_connections"
)

func (s *System) advisory(kind string) advisory { return advisory{advisoryHead: s.head(kind)} }

// client is the connection that an event is about.
type client struct {
	Start     time.Time     `json:"start,omitzero"`
	Host      string        `json:"host,omitempty"`
	ID        uint64        `json:"id,omitempty"`
	Account   string        `json:"acc,omitempty"`
	User      string        `json:"user,omitempty"`
	Name      string        `json:"name,omitempty"`
	Lang      string        `json:"lang,omitempty"`
	Version   string        `json:"ver,omitempty"`
	RTT       time.Duration `json:"rtt,omitempty"` // ns
	Stop      time.Time     `json:"stop,omitzero"`
	JWT       string        `json:"jwt,omitempty"`
	IssuerKey string        `json:"issuer_key,omitempty"`
	NameTag   string        `json:"name_tag,omitempty"`
	Tags      []string      `json:"tags,omitempty"`
	Kind      string        `json:"kind,omitempty"`
	Type      string        `json:"client_type,omitempty"`
	ClientID  string        `json:"client_id,omitempty"` // of an MQTT client
}

func describe(e *broker.Event) client {
	c := e.Connection
	about := client{
		Start: c.Start.UTC(), ID: c.ID, Account: e.Account, NameTag: cmp.Or(c.AccountLabel, e.Account), User: c.User,
		JWT: c.JWT, IssuerKey: c.Issuer, Tags: c.Tags,
		Name: c.Name, Lang: c.Lang, Version: c.Version, Kind: "Client", Type: protocolOf(c.Type),
	}
	if c.Kind == broker.KindLeaf {
		about.Kind = "Leafnode"
		about.Type = ""
	}
	if about.Type == "mqtt" {
		about.Name = ""
		about.ClientID = c.Name
	}
	if c.Remote.IsValid() {
		about.Host = c.Remote.Addr().Unmap().String()
	}
	if c.NKey && about.IssuerKey == "" {
		about.IssuerKey = e.Account
	}
	return about
}

// protocolOf returns the client_type of a connection type.
func protocolOf(t auth.ConnectionType) string {
	switch t {
	case auth.WebSocket:
		return "websocket"
	case auth.MQTT, auth.MQTTWS:
		return "mqtt"
	case auth.Module:
		return "module"
	}
	return "nats"
}

type connectAdvisory struct {
	advisory
	Client client `json:"client"`
}

// disconnectAdvisory reports a closed connection. Sent and Received are from the client's point of view.
type disconnectAdvisory struct {
	advisory
	Client   client  `json:"client"`
	Sent     traffic `json:"sent"`
	Received traffic `json:"received"`
	Reason   string  `json:"reason"`
}

type traffic struct {
	Messages int64 `json:"msgs"`
	Bytes    int64 `json:"bytes"`
}

func (s *System) publishConnect(e *broker.Event) {
	a := connectAdvisory{s.advisory(typeConnect), describe(e)}
	s.send(s.account, connectSubject(e.Account), func(sv *serverInfo) any {
		a.Server = sv
		return &a
	})
	if e.Connection.Kind == broker.KindLeaf {
		s.send(s.account, leafSubject(e.Account, "CONNECT"), func(sv *serverInfo) any {
			return map[string]any{"server": sv, "acc": e.Account}
		})
	}
}

func (s *System) newDisconnectAdvisory(e *broker.Event, reason broker.CloseReason) disconnectAdvisory {
	a := disconnectAdvisory{
		advisory: s.advisory(typeDisconnect), Client: describe(e), Reason: string(reason),
		Sent: traffic(e.Connection.In), Received: traffic(e.Connection.Out),
	}
	a.Client.RTT = e.Connection.RTT
	a.Client.Stop = e.Connection.Stop.UTC()
	if e.Connection.IsOpen() {
		a.Client.Stop = a.Time
	}
	return a
}

func (s *System) publishDisconnect(e *broker.Event) {
	a := s.newDisconnectAdvisory(e, e.Connection.Reason)
	build := func(sv *serverInfo) any {
		a.Server = sv
		return &a
	}
	s.send(s.account, disconnectSubject(e.Account), build)
	if e.Connection.Kind == broker.KindLeaf {
		s.send(s.account, leafSubject(e.Account, "DISCONNECT"), build)
	}
}

// publishAuthError reports rejected credentials to the system account, and to the affected account.
func (s *System) publishAuthError(e *broker.Event) {
	a := s.newDisconnectAdvisory(e, e.Reason)
	a.Client.Account = cmp.Or(e.Connection.Account, account.Default)
	a.Client.NameTag = a.Client.Account
	forAccount := a
	forAccount.Client.Account = e.Account
	forAccount.Reason = e.Text
	s.send(s.account, s.serverSubject(authError), func(sv *serverInfo) any {
		a.Server = sv
		return &a
	})
	if s.Broker.Interested(e.Account, accountAuthError) {
		s.send(e.Account, accountAuthError, func(sv *serverInfo) any {
			forAccount.Server = sv
			return &forAccount
		})
	}
}

// The subjects of events.
const (
	authError        = "CLIENT.AUTH.ERR"
	accountAuthError = "$SYS.ACCOUNT." + authError
)

func connectSubject(accountName string) string { return "$SYS.ACCOUNT." + accountName + ".CONNECT" }
func disconnectSubject(accountName string) string {
	return "$SYS.ACCOUNT." + accountName + ".DISCONNECT"
}

func leafSubject(accountName, event string) string {
	return "$SYS.ACCOUNT." + accountName + ".LEAFNODE." + event
}

// wants reports whether an event would have a subscriber.
func (s *System) wants(kind broker.EventKind, accountName string) bool {
	switch kind {
	case broker.Connected:
		return s.hasInterest(connectSubject(accountName)) || s.hasLeafInterest(accountName, "CONNECT")
	case broker.Disconnected:
		return s.hasInterest(disconnectSubject(accountName)) || s.hasLeafInterest(accountName, "DISCONNECT")
	case broker.Refused:
		return s.hasInterest(s.serverSubject(authError)) || s.Broker.Interested(accountName, accountAuthError)
	case broker.Population:
		return accountName != account.Default && s.hasConnsInterest(accountName)
	}
	return false
}

// hasLeafInterest reports whether the account has leaf nodes, and the given leaf node event has a subscriber.
func (s *System) hasLeafInterest(accountName, event string) bool {
	return s.Broker.Sessions().LeafCount(accountName) > 0 &&
		s.hasInterest(leafSubject(accountName, event))
}

// hasInterest reports whether a subject has a subscriber in the system account.
func (s *System) hasInterest(subject string) bool { return s.Broker.Interested(s.account, subject) }

// publishEvent publishes the advisory for a connection event.
func (s *System) publishEvent(e *broker.Event) {
	switch e.Kind {
	case broker.Connected:
		s.publishConnect(e)
	case broker.Disconnected:
		s.publishDisconnect(e)
	case broker.Refused:
		s.publishAuthError(e)
	}
}
