package backend

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// The streams of package plugins/mqtt/internal/state, whose formats are those of nats-server.
const (
	mqttSessionStream  = "$MQTT_sess"
	mqttRetainedStream = "$MQTT_rmsgs"
	// mqttPagePrefix begins the entries of a session that stand for further filters.
	mqttPagePrefix = "$MQTT.page."
	// mqttParentSuffix marks an entry for the level above a filter's "#".
	mqttParentSuffix = " fwc"

	maxShownFilters = 20
	maxShownText    = 500 // characters of a client ID or a filter
)

// mqttRecord is the part of a session's record that the console shows.
type mqttRecord struct {
	ID     string           `json:"id"`
	Clean  bool             `json:"clean"`
	Subs   map[string]uint8 `json:"subs"`
	Shares map[string]struct {
		QoS uint8 `json:"qos"`
	} `json:"shares"`
	Expiry       uint32    `json:"expiry"`
	Disconnected time.Time `json:"disc"`
}

type mqttSession struct {
	Seq          uint64       `json:"seq"`
	Time         time.Time    `json:"time"`
	ClientID     string       `json:"client_id"`
	Clean        bool         `json:"clean"`
	Expiry       uint32       `json:"expiry,omitempty"` // seconds
	Disconnected time.Time    `json:"disconnected,omitzero"`
	Filters      []mqttFilter `json:"filters"`
	MoreFilters  bool         `json:"more_filters,omitempty"`
}

type mqttFilter struct {
	Filter string `json:"filter"`
	QoS    uint8  `json:"qos"`
}

// scanMQTT is scanStream for a stream that exists only once an MQTT client of the account has connected.
func scanMQTT[R any](r *request, name string, q browse.Query, convert browse.Converter[R]) (any, error) {
	page, err := scanStream(r, name, q, convert)
	if errors.Is(err, api.ErrStreamNotFound) {
		return browse.Page[R]{Rows: []R{}}, nil
	}
	return page, err
}

func listMQTTSessions(r *request) (any, error) {
	search := r.text("search")
	return scanMQTT(r, mqttSessionStream, r.scan(""), func(m *api.StoredMsg) (*mqttSession, error) {
		var record mqttRecord
		other := strings.Contains(m.Subject, ".page.") || strings.Contains(m.Subject, ".share.")
		if other || json.Unmarshal(m.Data, &record) != nil || record.ID == "" || !containsFold(record.ID, search) {
			return nil, nil
		}
		return record.session(m), nil
	})
}

func (record *mqttRecord) session(m *api.StoredMsg) *mqttSession {
	s := &mqttSession{
		Seq: m.Seq, Time: m.Time, ClientID: fmt.Sprintf("%.*s", maxShownText, record.ID), Clean: record.Clean,
		Expiry: record.Expiry, Disconnected: record.Disconnected, Filters: []mqttFilter{},
	}
	qos := make(map[string]uint8)
	for subject, level := range record.Subs {
		if strings.HasPrefix(subject, mqttPagePrefix) {
			s.MoreFilters = true
		} else if !strings.HasSuffix(subject, mqttParentSuffix) {
			qos[topicFilter(subject)] = level
		}
	}
	for key, options := range record.Shares {
		group, subject, _ := strings.Cut(key, "/")
		qos["$share/"+group+"/"+topicFilter(subject)] = options.QoS
	}
	for _, filter := range cut(slices.Sorted(maps.Keys(qos)), 0, maxShownFilters) {
		s.Filters = append(s.Filters, mqttFilter{fmt.Sprintf("%.*s", maxShownText, filter), qos[filter]})
	}
	s.MoreFilters = s.MoreFilters || len(qos) > maxShownFilters
	return s
}

// topicFilter is the inverse of topic.FilterSubject.
func topicFilter(subject string) string {
	levels := strings.Split(subject, ".")
	for i, token := range levels {
		switch token {
		case "*":
			levels[i] = "+"
		case ">":
			levels[i] = "#"
		default:
			levels[i] = topic.Name(token)
		}
	}
	return strings.Join(levels, "/")
}

type retainedMessage struct {
	*message
	Topic string `json:"topic"`
}

func listRetained(r *request) (any, error) {
	q := r.scan("")
	var filter string
	if text := r.text("topic"); text != "" {
		var err error
		filter, err = topic.FilterSubject(text)
		if err != nil {
			r.note(invalid("the topic filter is invalid: %v", err))
		}
		q.Subject = mqttcopy.Retained + filter
		if parent, matchesParent := topic.Parent(filter); matchesParent { // as "a/#" matches "a"
			q.Subject = mqttcopy.Retained + widen(parent)
		}
	}
	return scanMQTT(r, mqttRetainedStream, q, func(m *api.StoredMsg) (*retainedMessage, error) {
		subject := strings.TrimPrefix(m.Subject, mqttcopy.Retained)
		cleared := len(m.Data) == 0 || strings.HasPrefix(lastHeader(m.Header, "Nmqtt-RFlags"), "-")
		if cleared || filter != "" && !topic.Matches(filter, subject) {
			return nil, nil
		}
		return &retainedMessage{newMessage(m, previewSize), topic.Name(subject)}, nil
	})
}

// widen returns the narrowest filter that matches a subject and all below it.
func widen(subject string) string { return subject[:strings.LastIndexByte(subject, '.')+1] + ">" }
