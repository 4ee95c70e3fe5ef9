package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/core/mqttcopy"
)

// The streams, and the prefixes of their subjects.
const (
	sessionStream  = "$MQTT_sess"
	messageStream  = "$MQTT_msgs"
	heldStream     = "$MQTT_qos2in"
	outStream      = "$MQTT_out"
	retainedStream = "$MQTT_rmsgs"

	sessionPrefix  = "$MQTT.sess."
	messagePrefix  = mqttcopy.Messages
	heldPrefix     = mqttcopy.Held
	outPrefix      = mqttcopy.Outgoing
	retainedPrefix = mqttcopy.Retained
	deliverPrefix  = mqttcopy.Deliveries

	legacyRetainedSubject = "$MQTT.rmsgs"
)

// streamConfig keeps the keys that this package does not know, so that an update changes nothing else.
type streamConfig map[string]json.RawMessage

func (c streamConfig) with(key, value string) streamConfig {
	changed := maps.Clone(c)
	changed[key] = json.RawMessage(value)
	return changed
}

type streamInfo struct {
	Config streamConfig
	State  struct {
		Messages uint64
		Last     uint64 `json:"last_seq"`
	}
}

func (a *account) streamInfo(name string) (*streamInfo, error) {
	var info streamInfo
	return &info, a.call("SL", "STREAM.INFO."+name, nil, &info)
}

func (a *account) updateStream(name string, config streamConfig) error {
	return a.call("SU", "STREAM.UPDATE."+name, config, nil)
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
	if a.domain != "" {
		domain = fmt.Sprintf(" in domain %q", a.domain)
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
	for _, s := range streams {
		info, err := a.streamInfo(s.name)
		if hasCode(err, codeStreamNotFound) {
			config := fmt.Appendf(nil, `{"name":%q,"subjects":[%q],"storage":"file","num_replicas":%d,%s}`,
				s.name, s.prefix+">", replicas, s.options)
			err = a.call("SC", "STREAM.CREATE."+s.name, json.RawMessage(config), info)
			if hasCode(err, codeStreamNameInUse) { // another server was faster
				info, err = a.streamInfo(s.name)
			}
			if err != nil {
				return fmt.Errorf("create %s stream for account %q: %w", s.what, a.name, err)
			}
		} else if err != nil {
			return fmt.Errorf("lookup %s stream for account %q: %w", s.what, a.name, err)
		}
		current, wanted := string(info.Config["num_replicas"]), m.settings.Load().StreamReplicas
		if wanted > 0 && current != strconv.Itoa(wanted) {
			a.warnf("MQTT %s stream replicas mismatch: current is %s but configuration is %d for '%s > %s'",
				s.what, current, wanted, a.name, s.name)
		}
		if s.name == retainedStream {
			info.Config, err = a.upgradeRetained(info.Config)
			if err != nil {
				return fmt.Errorf("upgrade %s stream for account %q: %w", s.what, a.name, err)
			}
		}
		if s.ttl != nil {
			s.ttl.Store(string(info.Config["allow_msg_ttl"]) == "true" ||
				a.updateStream(s.name, info.Config.with("allow_msg_ttl", "true")) == nil)
		}
	}
	// The interest of streams on other servers may arrive after the response.
	deadline := m.now().Add(a.api.timeout())
	for _, s := range streams {
		for !m.config.Broker.Interested(a.name, s.prefix+"x") && m.now().Before(deadline) && !m.closing.Load() {
			m.wait(nil, retryInterval)
		}
	}
	if err := a.transferLegacySessions(); err != nil {
		return fmt.Errorf("transfer sessions of account %q: %w", a.name, err)
	}
	return nil
}

// upgradeRetained moves JSON records from the one subject of old versions to a subject each. The limit per subject is
// set last, so an interrupted upgrade is repeated.
func (a *account) upgradeRetained(config streamConfig) (streamConfig, error) {
	var subjects []string
	_ = json.Unmarshal(config["subjects"], &subjects) // a stream without subjects is upgraded too
	if slices.Equal(subjects, []string{retainedPrefix + ">"}) && string(config["max_msgs_per_subject"]) == "1" {
		return config, nil
	}
	config = config.with("subjects", `["`+retainedPrefix+`>"]`)
	if err := a.updateStream(retainedStream, config); err != nil {
		return nil, err
	}
	var failure error
	err := a.walk(retainedStream, legacyRetainedSubject, 0, func(m *storedMessage) bool {
		var old legacyRetained
		if json.Unmarshal(m.Data, &old) == nil && validLiteral(old.Subject) {
			failure = a.api.roundTrip("MS", retainedPrefix+old.Subject, nil, m.Data, nil)
		} else {
			a.warnf("Skipping invalid retained message %d of account %q", m.Seq, a.name)
		}
		if failure == nil {
			failure = a.deleteMessage(retainedStream, m.Seq)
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
		var page struct {
			Total   int
			Streams []string
		}
		if err := a.call("SN", "STREAM.NAMES", map[string]int{"offset": offset}, &page); err != nil {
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
		m, err := a.loadMessage(name, messageQuery{Last: ">"})
		if hasCode(err, codeStreamNotFound) { // another server has moved it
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
		if err := a.call("SD", "STREAM.DELETE."+name, nil, nil); err != nil && !hasCode(err, codeStreamNotFound) {
			return err
		}
	}
	return nil
}
