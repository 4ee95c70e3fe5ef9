package online

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

// This file finds the client IDs, topics and domains in the MQTT streams that nats-server refuses or does not look for.

const (
	sessionPrefix = "$MQTT.sess."
	// refusedInClientID has the characters for which nats-server refuses a client ID.
	refusedInClientID = " \t\r\n\f.*>"
	// maxNames is how many client IDs or topics of a stream the plan lists.
	maxNames = 50
)

// nameList has the first distinct names that were added.
type nameList struct {
	names   []string
	hasMore bool
}

func (l *nameList) add(name string) {
	switch {
	case slices.Contains(l.names, name):
	case len(l.names) < maxNames:
		l.names = append(l.names, name)
	default:
		l.hasMore = true
	}
}

func (l *nameList) String() string {
	var quoted []string
	for _, name := range slices.Sorted(slices.Values(l.names)) {
		quoted = append(quoted, strconv.Quote(name))
	}
	if l.hasMore {
		quoted = append(quoted, "and others")
	}
	return strings.Join(quoted, ", ")
}

// mqttNames is what the messages of one MQTT stream show.
type mqttNames struct {
	refusedIDs, refusedTopics nameList
	domains                   map[string]bool // under which sessions are stored; "" is none
}

func (n *mqttNames) add(stream string, m *archive.Item) {
	switch stream {
	case streamname.Sessions:
		n.addSession(m)
	case streamname.Messages:
		n.addTopic(strings.TrimPrefix(m.Name, mqttcopy.Messages))
	case streamname.Retained:
		if len(m.Payload) > 0 { // otherwise it was cleared
			n.addTopic(strings.TrimPrefix(m.Name, mqttcopy.Retained))
		}
	case streamname.Held:
		n.addTopic(string(header.Get(m.Header, mqttcopy.SubjectField)))
	}
}

func (n *mqttNames) addSession(m *archive.Item) {
	var record struct {
		ID   string         `json:"id"`
		Subs map[string]any `json:"subs"`
	}
	if json.Unmarshal(m.Payload, &record) != nil || record.ID == "" { // see isForeignSession
		return
	}
	domain, _, hasDomain := strings.Cut(strings.TrimPrefix(m.Name, sessionPrefix), ".")
	if !hasDomain {
		domain = ""
	}
	put(&n.domains, domain, true)
	if strings.ContainsAny(record.ID, refusedInClientID) {
		n.refusedIDs.add(record.ID)
	}
	for filter := range record.Subs {
		n.addTopic(strings.TrimSuffix(filter, " fwc")) // that marks the level above a "#"
	}
}

// addTopic adds the topic or filter of a subject if it has a space.
func (n *mqttNames) addTopic(name string) {
	levels := strings.Split(topic.Name(name), "/")
	if !slices.ContainsFunc(levels, func(level string) bool { return strings.Contains(level, " ") }) {
		return
	}
	for i, level := range levels {
		switch level {
		case "*":
			levels[i] = "+"
		case ">":
			levels[i] = "#"
		}
	}
	n.refusedTopics.add(strings.Join(levels, "/"))
}

// examineMQTTNames adds what the messages of an MQTT stream have shown.
func (s *backStream) examineMQTTNames(n *mqttNames) {
	if len(n.refusedIDs.names) > 0 {
		s.differs(s.name, "nats-server refuses devices whose client ID has a space, a dot, * or >, so these need "+
			"another ID: %s", &n.refusedIDs)
	}
	if len(n.refusedTopics.names) > 0 {
		s.differs(s.name, "nats-server refuses topics and filters with a space, and delivers a stored space as %%20, "+
			"so these need another name: %s", &n.refusedTopics)
	}
	if s.name == streamname.Sessions {
		s.examineSessionDomain(n.domains)
	}
}

// examineSessionDomain checks that nats-server will find the sessions, and can store new ones. It keeps them under its
// own JetStream domain, and never changes the subjects of their stream.
func (s *backStream) examineSessionDomain(stored map[string]bool) {
	from, to := s.account.domains[0], s.account.domains[1]
	switch {
	case from != to && (stored[from] || !s.takesSessionsOf(to)):
		remedy := fmt.Sprintf("Set domain: %q in the jetstream block of nats-server", from)
		if from == "" {
			remedy = "Remove domain from the jetstream block of nats-server"
		}
		s.refuses("Trellis keeps the MQTT sessions %s, and nats-server would look for them %s. %s. Or let the "+
			"devices begin new sessions, with --exclude '%s' --exclude '%s' --exclude '%s'",
			inDomain(from), inDomain(to), remedy, streamname.Sessions, streamname.Messages, streamname.Out)
	case to != "" && stored[to] && s.takesSessionsOf(""): // only an empty default_js_domain makes such a stream
		s.differs(s.name, "its sessions are stored %s, where nats-server does not look for them if the account's "+
			"default_js_domain is empty. Make sure that nats-server does not have that setting", inDomain(to))
	}
}

func (s *backStream) takesSessionsOf(domain string) bool {
	record := sessionPrefix + strings.TrimPrefix(domain+".hash", ".")
	return slices.ContainsFunc(s.config.Subjects, func(own string) bool { return subject.Matches(own, record) })
}

func inDomain(domain string) string {
	if domain == "" {
		return "without a JetStream domain"
	}
	return fmt.Sprintf("in the JetStream domain %q", domain)
}
