package jetstream

import (
	"encoding/json"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/auth"
)

// Beginnings of the subjects and types of advisories.
const (
	advisorySubject = "$JS.EVENT.ADVISORY."
	advisoryType    = "io.nats.jetstream.advisory.v1."
)

// advisory begins one of a type.
func (js *JetStream) advisory(kind string) api.Advisory {
	return api.Advisory{Type: kind, ID: nuid.Next(), Time: js.Clock.Now().UTC(), Domain: js.Domain}
}

// tell publishes an advisory in an account if anybody listens. It is made only then.
func (js *JetStream) tell(account, subject string, advisory func() any) {
	if !js.Broker.Interested(account, subject) {
		return
	}
	text, err := json.Marshal(advisory())
	if err == nil {
		err = js.service.Send(account, []broker.Outgoing{{Subject: []byte(subject), Body: text}})
	}
	if err != nil {
		js.Log.Debug("An advisory could not be sent", "subject", subject, "error", err)
	}
}

// advisory begins one of a type.
func (s *stream) advisory(kind string) api.Advisory { return s.js.advisory(kind) }

// tell publishes an advisory about the stream if anybody listens.
func (s *stream) tell(what string, advisory func() any) {
	s.js.tell(s.account, advisorySubject+"STREAM."+what+"."+s.name, advisory)
}

// tellAction tells that something was done with the stream.
func (s *stream) tellAction(subject, action string) {
	s.tell(subject, func() any {
		return &api.StreamActionAdvisory{Advisory: s.advisory(advisoryType + "stream_action"), Stream: s.name, Action: action}
	})
}

// audit tells of the request and its answer.
func (r *request) audit(answer []byte) {
	r.js.tell(r.from, advisorySubject+"API", func() any {
		return &api.AuditAdvisory{
			Advisory: r.js.advisory(advisoryType + "api_audit"), Server: r.js.Broker.Name(),
			Client: r.js.clientInfo(r.client, r.from), Subject: r.subject, Request: string(r.body), Response: string(answer),
		}
	})
}

// clientInfo describes a connection that asked in an account.
func (js *JetStream) clientInfo(id uint64, account string) *api.ClientInfo {
	info := &api.ClientInfo{Account: account, Server: js.Broker.Name()}
	client, ok := js.Broker.Client(id)
	if !ok {
		return info
	}
	var c broker.Connection
	client.Inspect(&c)
	if c.Account != account { // it imports the API: who its users are, and where, is its own business
		info.Account, info.Service, info.RTT = c.Account, account, c.RTT
		return info
	}
	info.Start, info.ID, info.User, info.Name, info.Lang, info.Version = c.Start.UTC(), c.ID, c.User, c.Name, c.Lang, c.Version
	info.RTT, info.IssuerKey, info.NameTag, info.Tags = c.RTT, c.Issuer, c.UserName, c.Tags
	info.Kind, info.Type = "Client", protocolOf(c.Type)
	if c.Remote.IsValid() {
		info.Host = c.Remote.Addr().Unmap().String()
	}
	return info
}

// protocolOf is what a client speaks.
func protocolOf(t auth.ConnectionType) string {
	switch t {
	case auth.WebSocket:
		return "websocket"
	case auth.MQTT, auth.MQTTWS:
		return "mqtt"
	}
	return "nats"
}
