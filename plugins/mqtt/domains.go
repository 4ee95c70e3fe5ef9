package mqtt

import (
	"cmp"
	"strings"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// domains implements state.Config.Domain. An account's subject mappings may redirect the JetStream API to another
// domain, and rename the domain in the subjects of sessions.
func (m *service) domains(accountName string) (api, sessions string) {
	o, own := m.Options(), ""
	if o.JetStream != nil {
		own = o.JetStream.Domain
	}
	api = cmp.Or(o.DefaultJSDomain[accountName], o.MQTT.JSDomain)
	sessions = cmp.Or(api, own)
	if a, err := contract.Of(m.Broker()).Account(accountName); err == nil && api == "" {
		api = mappedDomain(a.Mappings(), "$JS.", "", "API.STREAM.INFO.$MQTT_sess")
		sessions = mappedDomain(a.Mappings(), "$MQTT.sess.", sessions, "clientID")
	}
	servedByPeers := !configured.JetStream(o) && configured.Peers(o)
	servedInOwnDomain := servedByPeers || configured.JetStreamIn(o, m.Accounts(), accountName)
	if api == own && servedInOwnDomain { // that prefix is itself a mapping, which internal requests do not pass
		api = ""
	}
	return api, sessions
}

// sharesAPI implements state.Config.SharesAPI.
func (m *service) sharesAPI(accountName string) bool {
	domain, isSet := m.Options().DefaultJSDomain[accountName]
	return isSet && domain == ""
}

// mappedDomain maps the subject that has a domain, which may be empty, between prefix and suffix, and returns the
// domain in the result. It ignores a mapping that has several destinations or changes anything else.
func mappedDomain(rules *mapping.Rules, prefix, domain, suffix string) string {
	name := []byte(prefix + strings.TrimPrefix(domain+"."+suffix, "."))
	choices := rules.Find(name)
	if len(choices) != 1 || choices[0].Transform == nil {
		return domain
	}
	rest, hasPrefix := strings.CutPrefix(string(choices[0].Transform.Append(nil, name)), prefix)
	switch mapped, tail, _ := strings.Cut(rest, "."); {
	case hasPrefix && rest == suffix:
		return ""
	case hasPrefix && tail == suffix:
		return mapped
	}
	return domain
}

// LocalSubjects returns the subjects of QoS 2 exchanges if the account keeps them in this server's JetStream
// domain. The streams of another domain would store them too, and never delete them.
func (m *service) LocalSubjects(accountName string) []string {
	o := m.Options()
	if !configured.MQTT(o) || !configured.JetStreamIn(o, m.Accounts(), accountName) || o.JetStream.Domain == "" {
		return nil
	}
	if api, _ := m.domains(accountName); api != "" {
		return nil
	}
	return []string{"$MQTT.qos2.in.>", "$MQTT.out.>"}
}
