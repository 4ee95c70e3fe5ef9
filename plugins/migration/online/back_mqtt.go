package online

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
)

// This file finds what Trellis adds to the MQTT streams of nats-server; see package state of the module mqtt.

// examineMQTT adds the MQTT state that nats-server would not honour.
func (s *backStream) examineMQTT(ctx context.Context) error {
	var isForeign func(*archive.Item) bool
	var difference string
	switch s.name {
	case streamname.Sessions:
		isForeign = isForeignSession
		difference = "%d of its records have state of MQTT 5 or pages of filters. nats-server drops the expiry, " +
			"options, shared subscriptions, delayed wills and paged filters of those sessions"
	case streamname.Out:
		isForeign = func(m *archive.Item) bool { return header.Has(m.Header, "Nmqtt-Sent") }
		difference = "%d of its QoS 2 deliveries wait for their client, and nats-server cannot complete them"
	case streamname.Messages, streamname.Held, streamname.Retained:
		isForeign = hasMQTT5Properties
		difference = "%d of its messages have properties of MQTT 5, which nats-server does not deliver or act on"
	default:
		return nil
	}
	count := 0
	var names mqttNames
	err := s.scan(ctx, func(m *archive.Item) {
		if isForeign(m) {
			count++
		}
		names.add(s.name, m)
	})
	if err != nil {
		return err
	}
	if count > 0 {
		s.differs(s.name, difference, count)
	}
	s.examineMQTTNames(&names)
	return nil
}

// isForeignSession reports whether a record of the session stream needs Trellis. So does one that cannot be read.
func isForeignSession(m *archive.Item) bool {
	var record struct {
		ID      string                    `json:"id"`
		Subs    map[string]any            `json:"subs"`
		Options map[string]map[string]any `json:"opts"`
		Shares  map[string]any            `json:"shares"`
		Expiry  uint32                    `json:"expiry"`
		Will    any                       `json:"will"`
	}
	if json.Unmarshal(m.Payload, &record) != nil || record.ID == "" { // a page, or the member of a shared subscription
		return true
	}
	for filter := range record.Subs {
		if strings.HasPrefix(filter, "$MQTT.page.") {
			return true
		}
	}
	for _, options := range record.Options {
		delete(options, "since") // sessions of MQTT 3.1.1 have it too
		if len(options) > 0 {
			return true
		}
	}
	return len(record.Shares) > 0 || record.Expiry > 0 || record.Will != nil
}

func hasMQTT5Properties(m *archive.Item) bool {
	for name := range header.Fields(m.Header) {
		if header.HasPrefix(name, "Nmqtt-Expires", "Nmqtt-Payload-Format", "Nmqtt-Response-Topic",
			"Nmqtt-Correlation-Data", "Nmqtt-User-Property", "Nmqtt-Exact-") {
			return true
		}
	}
	return false
}
