package state

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
)

// The streams, and the prefixes of their subjects.
const (
	sessionStream  = streamname.Sessions
	messageStream  = streamname.Messages
	heldStream     = streamname.Held
	outStream      = streamname.Out
	retainedStream = streamname.Retained

	sessionPrefix  = "$MQTT.sess."
	messagePrefix  = mqttcopy.Messages
	heldPrefix     = mqttcopy.Held
	outPrefix      = mqttcopy.Outgoing
	retainedPrefix = mqttcopy.Retained
	deliverPrefix  = mqttcopy.Deliveries

	legacyRetainedSubject = "$MQTT.rmsgs"

	// These stand for all subjects of their streams in a check of interest.
	anyHeldSubject    = heldPrefix + "x"
	anyJournalSubject = outPrefix + "x"
)

// streamConfig keeps the keys that this package does not know, so that an update changes nothing else.
type streamConfig map[string]json.RawMessage

func (c streamConfig) with(key, value string) streamConfig {
	changed := maps.Clone(c)
	changed[key] = json.RawMessage(value)
	return changed
}

// subjects returns nil if the stream has none.
func (c streamConfig) subjects() (subjects []string) {
	_ = json.Unmarshal(c["subjects"], &subjects) // fails only if the key is missing
	return subjects
}

func jsonList(texts []string) string {
	list, _ := json.Marshal(texts) // strings always encode
	return string(list)
}

// callStream makes a request whose response has the configuration of a stream. request may be nil.
func (a *account) callStream(op jsclient.Operation, name string, request any) (streamConfig, error) {
	var response struct {
		api.Response
		Config streamConfig
	}
	err := a.js.Call(op, name, request, &response)
	return response.Config, err
}

func (a *account) updateStream(name string, config streamConfig) error {
	return a.js.Call(jsclient.StreamUpdate, name, config, nil)
}

// createStreams creates the missing streams and upgrades those of older versions.
func (a *account) createStreams() error {
	m := a.manager
	replicas := m.settings.Load().StreamReplicas
	if replicas <= 0 {
		replicas = 1
		if m.config.Replicas != nil {
			replicas = m.config.Replicas()
		}
	}
	domain := ""
	if a.js.Domain != "" {
		domain = fmt.Sprintf(" in domain %q", a.js.Domain)
	}
	m.config.Log.Noticef("Creating MQTT streams/consumers with replicas %d for account %q%s", replicas, a.name, domain)

	const latest, interest, ttl = `"max_msgs_per_subject":1`, `"retention":"interest"`, `,"allow_msg_ttl":true`
	const keepFirst = `,"discard":"new","discard_new_per_subject":true`
	streams := []struct {
		what, name, prefix, options string
		ttl                         *atomic.Bool
	}{
		{"sessions", sessionStream, a.sessions, latest, nil},
		{"messages", messageStream, messagePrefix, interest + ttl, &a.messageTTL},
		{"QoS2 incoming messages", heldStream, heldPrefix, latest + keepFirst, nil},
		{"QoS2 outgoing PUBREL", outStream, outPrefix, interest, nil},
		{"retained messages", retainedStream, retainedPrefix, latest + ttl, &a.retainedTTL},
	}
	wereUsed := sync.OnceValues(a.streamsWereUsed)
	for _, s := range streams {
		config, err := a.callStream(jsclient.StreamInfo, s.name, nil)
		if errors.Is(err, api.ErrStreamNotFound) {
			config, err = a.createStream(s.name, s.prefix, replicas, s.options, wereUsed)
			if err != nil {
				return fmt.Errorf("create %s stream for account %q: %w", s.what, a.name, err)
			}
		} else if err != nil {
			return fmt.Errorf("lookup %s stream for account %q: %w", s.what, a.name, err)
		}
		current, wanted := string(config["num_replicas"]), m.settings.Load().StreamReplicas
		if wanted > 0 && current != strconv.Itoa(wanted) {
			a.warnf("MQTT %s stream replicas mismatch: current is %s but configuration is %d for '%s > %s'",
				s.what, current, wanted, a.name, s.name)
		}
		switch s.name {
		case sessionStream:
			err = a.joinSessionStream(config)
		case messageStream, outStream:
			config, err = a.finishRecreation(s.name, s.prefix, config)
		case retainedStream:
			config, err = a.upgradeRetained(config)
		}
		if err != nil {
			return fmt.Errorf("upgrade %s stream for account %q: %w", s.what, a.name, err)
		}
		if s.ttl != nil {
			s.ttl.Store(string(config["allow_msg_ttl"]) == "true" ||
				a.updateStream(s.name, config.with("allow_msg_ttl", "true")) == nil)
		}
	}
	// The interest of streams on other servers may arrive after the response.
	deadline := m.now().Add(a.requester.timeout())
	for _, s := range streams {
		for !m.config.Broker.Interested(a.name, s.prefix+"x") && m.now().Before(deadline) && !m.closing.Load() {
			m.sleep(retryInterval)
		}
	}
	if err := a.transferLegacySessions(); err != nil {
		return fmt.Errorf("transfer sessions of account %q: %w", a.name, err)
	}
	return nil
}

// createStream creates one stream. options are further members of its configuration.
func (a *account) createStream(
	name, prefix string, replicas int, options string, wereUsed func() (bool, error),
) (streamConfig, error) {
	isRecreated, err := wereUsed()
	if err != nil {
		return nil, err
	}
	if isRecreated { // sessions, message IDs and receipts have sequences of the deleted stream, which must not recur
		options += fmt.Sprintf(`,"first_seq":%d`, a.manager.time.Wall().UnixMicro())
	}
	subjects := []string{prefix + ">"}
	switch {
	case name == sessionStream:
		subjects = a.newSessionSubjects()
	case isRecreated && (name == messageStream || name == outStream):
		subjects = []string{placeholderSubject(name)}
	}
	request := fmt.Appendf(nil, `{"name":%q,"subjects":%s,"storage":"file","num_replicas":%d,%s}`,
		name, jsonList(subjects), replicas, options)
	config, err := a.callStream(jsclient.StreamCreate, name, json.RawMessage(request))
	if errors.Is(err, api.ErrStreamNameExist) { // another server was faster
		return a.callStream(jsclient.StreamInfo, name, nil)
	}
	return config, err
}

// upgradeRetained moves JSON records from the one subject of old versions to a subject each. The limit per subject is
// set last, so an interrupted upgrade is repeated.
func (a *account) upgradeRetained(config streamConfig) (streamConfig, error) {
	subjects := config.subjects()
	if slices.Equal(subjects, []string{retainedPrefix + ">"}) && string(config["max_msgs_per_subject"]) == "1" {
		return config, nil
	}
	config = config.with("subjects", `["`+retainedPrefix+`>"]`)
	if err := a.updateStream(retainedStream, config); err != nil {
		return nil, err
	}
	var failure error
	err := a.js.Walk(retainedStream, legacyRetainedSubject, 0, func(m *api.StoredMsg) bool {
		var old legacyRetained
		if json.Unmarshal(m.Data, &old) == nil && validLiteral(old.Subject) {
			failure = a.store(retainedPrefix+old.Subject, nil, m.Data)
		} else {
			a.warnf("Skipping invalid retained message %d of account %q", m.Seq, a.name)
		}
		if failure == nil {
			failure = a.js.DeleteMessage(retainedStream, m.Seq)
		}
		return failure == nil
	})
	if failure != nil {
		return nil, failure
	} else if err != nil {
		return nil, err
	}
	config = config.with("max_msgs_per_subject", "1")
	return config, a.updateStream(retainedStream, config)
}

// transferLegacySessions moves the records of old versions, which had a stream for each session.
func (a *account) transferLegacySessions() error {
	var legacy []string
	for offset := 0; ; {
		var page api.StreamNamesResponse
		if err := a.js.Call(jsclient.StreamNames, "", api.StreamsRequest{Offset: offset}, &page); err != nil {
			return err
		}
		for _, name := range page.Streams {
			if strings.HasPrefix(name, sessionStream+"_") {
				legacy = append(legacy, name)
			}
		}
		offset += len(page.Streams)
		if offset >= page.Total || len(page.Streams) == 0 {
			break
		}
	}
	for _, name := range legacy {
		m, err := a.js.Message(name, api.MsgGetRequest{LastFor: ">"})
		if errors.Is(err, api.ErrStreamNotFound) { // another server has moved it
			continue
		} else if err != nil {
			return err
		}
		if m != nil {
			r, err := decodeRecord(m.Data)
			if err != nil {
				a.warnf("Skipping session stream %q of account %q: %v", name, a.name, err)
				continue
			}
			if _, err := a.storeRecord(r, 0); err != nil && !conflict(err) {
				return err
			}
		}
		err = a.js.Call(jsclient.StreamDelete, name, nil, nil)
		if err != nil && !errors.Is(err, api.ErrStreamNotFound) {
			return err
		}
	}
	return nil
}
