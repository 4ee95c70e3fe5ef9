package env

import (
	"encoding/json"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/sdk/auth"
)

// NewAdvisory returns the common fields of an advisory of a kind, such as "stream_action".
func (s *Server) NewAdvisory(kind string) api.Advisory {
	return s.newEvent("io.nats.jetstream.advisory.v1." + kind)
}

// NewMetric returns the common fields of a metric of a kind, such as "consumer_ack".
func (s *Server) NewMetric(kind string) api.Advisory {
	return s.newEvent("io.nats.jetstream.metric.v1." + kind)
}

func (s *Server) newEvent(schema string) api.Advisory {
	return api.Advisory{Type: schema, ID: nuid.Next(), Time: s.Clock.Now().UTC(), Domain: s.Domain}
}

// PublishEvent publishes an advisory or metric as JSON. It calls build only if the subject has a subscriber.
func (s *Server) PublishEvent(account, subject string, build func() any) {
	if !s.Broker.Interested(account, subject) {
		return
	}
	text, err := json.Marshal(build())
	if err == nil {
		err = s.Service.Send(account, []broker.Outgoing{{Subject: []byte(subject), Body: text}})
	}
	if err != nil {
		s.Log.Debug("Failed to send an advisory", "subject", subject, "error", err)
	}
}

// AdvisorySubject returns the subject of the stream's advisories about an event, such as "CREATED".
func (s *Stream) AdvisorySubject(event string) string {
	return wire.AdvisoryPrefix + "STREAM." + event + "." + s.Name
}

// Advise publishes an advisory about the stream in its account.
func (s *Stream) Advise(event string, build func() any) {
	s.PublishEvent(s.Account, s.AdvisorySubject(event), build)
}

// ClientInfo describes, for an advisory in an account, the connection that sent a request.
func (s *Server) ClientInfo(connection uint64, account string) *api.ClientInfo {
	info := &api.ClientInfo{Account: account, Server: s.Broker.Name()}
	client, ok := s.Broker.Client(connection)
	if !ok {
		return info
	}
	var c broker.Connection
	client.Inspect(&c)
	info.RTT = c.RTT
	if c.Account != account { // an account that imports the API does not reveal its users to the exporter
		info.Account, info.Service = c.Account, account
		return info
	}
	info.Start, info.ID, info.User, info.Name = c.Start.UTC(), c.ID, c.User, c.Name
	info.Lang, info.Version = c.Lang, c.Version
	info.IssuerKey, info.NameTag, info.Tags = c.Issuer, c.UserName, c.Tags
	info.Kind, info.Type = "Client", protocolName(c.Type)
	if c.Remote.IsValid() {
		info.Host = c.Remote.Addr().Unmap().String()
	}
	return info
}

func protocolName(t auth.ConnectionType) string {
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
