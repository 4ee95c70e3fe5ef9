package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	clientWindow = 5 * time.Minute
	// toleratedRefusals is one handshake a second.
	toleratedRefusals = uint64(clientWindow / time.Second)
	// toleratedDenials is how often a user may be denied on connections that have closed, as when a person tries a
	// command.
	toleratedDenials = 4
)

// clientRules are about slow consumers, dropped messages and refused handshakes.
func (w *warnings) clientRules() []counterRule {
	rules := []counterRule{{
		kind: "slow", reading: uint64(w.slowConsumers()), window: clientWindow,
		name: w.ownName(),
		summary: func(n uint64, when string) string {
			return fmt.Sprintf("has detected %s %s, which may have lost messages", counted(n, "slow consumer"), when)
		},
		advice: "The console's page Slow consumers and the log name them. Let them read faster, share their work " +
			"in a queue group, or let them read from a stream.",
	}}
	for cause := range drops.NumCauses {
		rules = append(rules, counterRule{
			counterName: counterName{"dropped", cause.String()}, window: clientWindow, name: w.ownName(),
			reading: uint64(contract.Of(w.broker).Drops().Total(cause)),
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("has dropped %s %s, with the cause %s", counted(n, "message"), when, cause)
			},
			advice: cause.Advice(),
		})
	}
	if w.source.MQTTStats != nil {
		if stats := w.source.MQTTStats(); stats != nil {
			rules = append(rules, w.refusalRules("MQTT", stats.Refused)...)
		}
	}
	if w.source.WebSocketStats != nil {
		if stats := w.source.WebSocketStats(); stats != nil {
			rules = append(rules, w.refusalRules("WebSocket", stats.Refused)...)
		}
	}
	return rules
}

func (w *warnings) slowConsumers() int64 {
	n := w.broker.SlowConsumers()
	if routes := w.Router(); routes != nil {
		n += routes.Totals().SlowConsumers
	}
	if gateways := w.Gateways(); gateways != nil {
		n += gateways.Totals().SlowConsumers
	}
	if leafs := w.Leafs(); leafs != nil {
		n += leafs.Totals().SlowConsumers
	}
	return n
}

var refusalAdvice = map[string]string{
	"auth":        "Correct the credentials of those clients. The log names them.",
	"limit":       "Raise `max_connections` of the server or the account, or the limit of open files.",
	"origin":      "Add the origin of the web page to `allowed_origins`.",
	"path":        "Correct the path in the URL of those clients, or in the proxy.",
	"protocol":    "Check that those clients, and a proxy before the server, speak the protocol of this port.",
	"timeout":     "Those clients connect, but send no handshake in time. Check them and the network.",
	"tls":         "Check that those clients use TLS, trust the server's certificate, and have a valid one if needed.",
	"unavailable": "Resolve what doctor lists for the authenticators, the stores and the streams.",
}

func (w *warnings) refusalRules(protocol string, byReason map[string]uint64) (rules []counterRule) {
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		rules = append(rules, counterRule{
			counterName: counterName{protocol, reason}, reading: byReason[reason],
			window: clientWindow, tolerated: toleratedRefusals, name: w.ownName(), advice: refusalAdvice[reason],
			summary: func(n uint64, when string) string {
				return fmt.Sprintf("has refused %d %s clients %s, with the reason %s", n, protocol, when, reason)
			},
		})
	}
	return rules
}

// deniedUsers reports the users whose publishes or subscriptions are denied, those with the most denials first.
func (w *warnings) deniedUsers() (all []wiring.PluginCondition) {
	users := w.broker.Sessions().RecentDenials()
	slices.SortFunc(users, func(a, b session.UserDenials) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Conn, b.Conn))
	})
	for _, d := range users {
		if !d.Open && d.Count <= toleratedDenials {
			continue
		}
		operation := "a publish to"
		if d.Action == auth.Subscribe {
			operation = "a subscription to"
		}
		summary := fmt.Sprintf("was denied %s, last %s %q %s", counted(d.Count, "time"), operation, d.Subject,
			describeClient(d.Account, d.User, d.Name))
		end := "Otherwise this warning ends"
		if !d.Open { // only an open connection shows what the user may do now
			end = "The connection has closed, so even then this warning ends only"
		}
		advice := fmt.Sprintf("Allow that subject in the user's `%s` permissions, or correct the client. "+
			"%s %.0f minutes after the last denial.", d.Action, end, session.DenialMemory.Minutes())
		all = append(all, warning(fmt.Sprint("connection:", d.Conn), summary, advice))
	}
	return all
}

// missingSubscriptions reports the users with open connections that lack a subscription, the oldest connection first.
func (w *warnings) missingSubscriptions() (all []wiring.PluginCondition) {
	const advice = "Allow that subject in the user's `subscribe` permissions and then reconnect the client, which " +
		"does not subscribe again by itself. Or correct the client."
	missing := w.broker.Sessions().MissingSubscriptions()
	slices.SortFunc(missing, func(a, b session.MissingSubscription) int { return cmp.Compare(a.Conn, b.Conn) })
	for _, m := range missing {
		summary := fmt.Sprintf("was denied a subscription to %q", m.Subject)
		if m.Queue != "" {
			summary += fmt.Sprintf(" with the queue %q", m.Queue)
		}
		summary += " " + describeClient(m.Account, m.User, m.Name) + ", and is still connected without it"
		if m.Conns > 1 {
			summary += fmt.Sprintf("; %d connections of that user lack a subscription", m.Conns)
		}
		all = append(all, warning(fmt.Sprint("connection:", m.Conn), summary, advice))
	}
	return all
}

// describeClient leaves out an empty user or name.
func describeClient(account, user, name string) string {
	text := fmt.Sprintf("in account %.100q", account)
	if user != "" {
		text = fmt.Sprintf("as user %.100q %s", user, text)
	}
	if name != "" {
		text += fmt.Sprintf(", from the client %.100q", name)
	}
	return text
}
