package leaf

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/auth"
)

// sparkplugTopics is the subject of the filter spBv1.0/#, which has the birth messages.
const sparkplugTopics = "spBv1//0.>"

// copyRules are a gate's rules for the copies that MQTT makes of messages. A copy crosses only if its original may.
type copyRules struct {
	link *link
	// outbound and inbound are the deny lists of the remote. Those of JetStream keep requests on their side, not data.
	outbound, inbound  filter
	sending, receiving direction
	sendsCopies        bool
	receivesDeliveries bool
}

// direction is all filters that a message must pass on its way.
type direction [3]*filter

func (d *direction) allows(original []byte) bool {
	name := subject.View(original)
	return isServerReply(name) || d[0].allows(name, "") && d[1].allows(name, "") && d[2].allows(name, "")
}

// denies is the opposite of allows for the deny lists alone.
func (d *direction) denies(original []byte) bool {
	return slices.ContainsFunc(d[:], func(f *filter) bool { return f.compiled.DeliveryDenied(original, "") })
}

// withCopies returns a user's lists with the subjects of copies and offers that its topic wildcards match. Those begin
// with $, but stand for other topics, which originalsPass and offerPasses check.
func withCopies(lists auth.Subjects) auth.Subjects {
	copies := []string{mqttcopy.Messages + ">", mqttcopy.Retained + ">", mqttcopy.Shares + ">"}
	// originalsPass applies no allow list to the birth message of a certificate, so the pattern itself must.
	for _, births := range intersections([]string{sparkplugTopics}, lists.TopicWildcards) {
		copies = append(copies, mqttcopy.Certificates+births)
	}
	lists.Allow = append(slices.Clip(lists.Allow), intersections(copies, lists.TopicWildcards)...)
	return lists
}

// initCopyRules completes the rules once the filters are compiled.
func (g *gate) initCopyRules(l *link) {
	c := &g.copies
	c.link = l
	c.sending = direction{&c.outbound, &g.userReceives, &g.grantedSend}
	c.receiving = direction{&c.inbound, &g.userSends, &g.grantedReceive}
	// A side that uses the other's JetStream gets the copies from consumers.
	c.sendsCopies = c.outbound.allowsSome(mqttcopy.Messages+">", "") ||
		c.outbound.allowsSome(mqttcopy.Deliveries+">", "")
	c.receivesDeliveries = g.mayReceiveSome(mqttcopy.Deliveries+">", "")
}

// allowsCopyOf reports whether a stored copy of a message may cross. An allow list that names Sparkplug certificates
// need not name the birth messages.
func (d *direction) allowsCopyOf(original []byte) bool {
	return string(original) == mqttcopy.Withheld || d.allows(original) && !mqttcopy.AnyOriginal(original, d.denies)
}

// originalsPass reports whether a subject is no copy of one that must not cross.
func originalsPass(name string, d *direction) bool {
	if !strings.HasPrefix(name, "$") {
		return true
	}
	wire := []byte(name)
	if _, original, ok := mqttcopy.CutStream(wire); ok {
		return d.allowsCopyOf(original)
	}
	return !mqttcopy.AnyOriginal(wire, d.denies)
}

// offerPasses is false for the offer of a shared subscription whose messages cannot cross. The domain behind the
// connection would otherwise be picked to deliver them.
func offerPasses(name string, d *direction) bool {
	pattern, isOffer := strings.CutPrefix(name, mqttcopy.Shares)
	return !isOffer || !slices.ContainsFunc(d[:], func(f *filter) bool {
		return !f.allowsSome(pattern, "") || !f.allowsSome(mqttcopy.Messages+pattern, "")
	})
}

// MaySendOriginal implements [delivery.CopyGate].
func (g *gate) MaySendOriginal(name []byte) bool { return g.copies.sending.allowsCopyOf(name) }

// MayReceiveOriginal implements [delivery.CopyGate].
func (g *gate) MayReceiveOriginal(name []byte) bool { return g.copies.receiving.allowsCopyOf(name) }

// SendsCopies implements [delivery.CopyGate].
func (g *gate) SendsCopies() bool { return g.copies.sendsCopies }

// ReceivesCopy implements [delivery.CopyGate].
func (g *gate) ReceivesCopy(name []byte) bool {
	return g.copies.receivesDeliveries || g.mayReceiveSome(mqttcopy.Messages+string(name), "")
}

// Domains implements [delivery.CopyGate].
func (g *gate) Domains() (local, remote string, separate bool) {
	l := g.copies.link
	own, b := &l.manager.options.Load().JetStream, l.state.Load()
	return own.Domain, b.domain, own.Enabled && !b.extended
}
