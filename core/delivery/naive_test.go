package delivery_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// The naive router has one list of all subscriptions, and knows nothing of caches, batches or servers.
//
// A subject has a space and a last token, as in "a.x". The spaces are:
//
//	a, b      ordinary subjects; publish transforms select b
//	old       mapped to a
//	fromB     what an account imports from the stream "a.*" of B, and likewise for the other accounts
//	toB       imported from the service "svcB.*" of B
//
// The body of a message begins with its number, which decides what each transform does with it.

var (
	accountNames = []string{"A", "B", "C"}
	lastTokens   = []string{"x", "y", "z"}
)

type pair struct{ importer, exporter string }

// rules is the configuration of all servers but leaf nodes.
type rules struct {
	streams, services []pair
	chained           bool // B passes the requests on "svcB.z" on to C
	mapping           []string
	transformed       map[transform.Hooks]string // the account that has a transform at each hook
	cachedRename      bool                       // a second publish transform turns "b.z" into "a.z"
	blocking          bool
}

func (r *rules) definitions() (all []account.Definition) {
	for _, name := range accountNames {
		d := accountNamed(name)
		d.Exports = []*exchange.Export{{Subject: "a.*"}, {Kind: exchange.Services, Subject: "svc" + name + ".*"}}
		if slices.Contains(r.mapping, name) {
			d.Mappings = append(d.Mappings, mapped("old.*", always("a.$1")))
		}
		for _, from := range accountNames {
			if slices.Contains(r.streams, pair{name, from}) {
				d.Imports = append(d.Imports, streamImport(from, "a.*", "from"+from+".*"))
			}
			if slices.Contains(r.services, pair{name, from}) {
				d.Imports = append(d.Imports, serviceImport(from, "svc"+from+".*", "to"+from+".*"))
			}
		}
		if r.chained && name == "B" {
			d.Imports = append(d.Imports, serviceImport("C", "svcC.z", "svcB.z"))
		}
		all = append(all, d)
	}
	return all
}

func numberOf(body string) int {
	digits, _, _ := strings.Cut(body, "/")
	number, err := strconv.Atoi(digits)
	if err != nil {
		panic(fmt.Sprintf("the body %.100q is damaged", body))
	}
	return number
}

// onPublish is the publish transform.
func onPublish(m message) (outputs []message, rejected bool) {
	changed := m
	switch numberOf(m.body) % 7 {
	case 0:
		return nil, false
	case 1:
		return nil, true
	case 2:
		changed.subject = "a.y"
	case 3:
		changed.body += "+p"
	case 4:
		changed.body += "+second"
		return []message{m, changed}, false
	}
	return []message{changed}, false
}

// onEgress is the export, import or deliver transform. It selects the subjects that end in y.
func onEgress(hook transform.Hooks, body string) []string {
	marked := fmt.Sprintf("%s+%d", body, hook)
	switch (numberOf(body) + int(hook)) % 5 {
	case 0:
		return nil
	case 1:
		return []string{body}
	case 2:
		return []string{marked, marked + "again"}
	}
	return []string{marked}
}

func (r *rules) stages() (stages []pipeline.Stage) {
	if name := r.transformed[transform.OnPublish]; name != "" {
		stages = append(stages, stageOn(transform.OnPublish, name, "b.*", eachMessage(answerOnPublish)))
		if r.cachedRename {
			rename := func(_ *transform.Batch, _ *transform.Message, a *transform.Answer) {
				a.Replace(withSubject("a.z"))
			}
			stage := stageOn(transform.OnPublish, name, "b.z", eachMessage(rename))
			stage.Dependence = transform.OnSubject
			stages = append(stages, stage)
		}
	}
	for _, hook := range []transform.Hooks{transform.OnExport, transform.OnImport, transform.OnDeliver} {
		if name := r.transformed[hook]; name != "" {
			stages = append(stages, stageOn(hook, name, "*.y", eachMessage(answerOnEgress)))
		}
	}
	for i := range stages {
		if r.blocking && stages[i].Dependence == transform.OnMessage {
			stages[i].Timeout = time.Hour
		}
	}
	return stages
}

func answerOnPublish(_ *transform.Batch, m *transform.Message, answer *transform.Answer) {
	input := message{subject: string(m.Subject), body: string(m.Payload)}
	outputs, rejected := onPublish(input)
	var changes []transform.Change
	for _, output := range outputs {
		changes = append(changes, withBody(output.body).WithSubject([]byte(output.subject)))
	}
	switch {
	case rejected:
		answer.Reject("no")
	case slices.Equal(outputs, []message{input}):
		answer.Keep()
	default:
		answer.Replace(changes...)
	}
}

func answerOnEgress(b *transform.Batch, m *transform.Message, answer *transform.Answer) {
	bodies := onEgress(b.Hook, string(m.Payload))
	if slices.Equal(bodies, []string{string(m.Payload)}) {
		answer.Keep()
		return
	}
	var changes []transform.Change
	for _, body := range bodies {
		changes = append(changes, withBody(body))
	}
	answer.Replace(changes...)
}

// user is what the naive router knows of a connection.
type user struct {
	*client
	account     string
	permissions auth.Permissions
	noEcho      bool
	noHeaders   bool
	acks        bool
	behindLeaf  bool
}

func anyMatches(patterns []string, subject string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, subject) })
}

type naiveSubscription struct {
	user                *user
	sid, subject, queue string
	limit, delivered    int
}

func (s *naiveSubscription) expired() bool { return s.limit > 0 && s.delivered >= s.limit }

// offer is what one subscription would receive.
type offer struct {
	sub      *naiveSubscription
	messages []message // none if a transform drops the message
}

// obligation is offers of which exactly one must be delivered: a plain subscription, or the members of a queue group.
type obligation []offer

type naiveRouter struct {
	rules
	subs []*naiveSubscription
}

// admit returns the messages that a publish becomes, or else the error for its sender.
func (r *naiveRouter) admit(from *user, m message) (outputs []message, refusal string) {
	if from.isService() {
		return []message{m}, ""
	}
	published := m.subject
	if last, isOld := strings.CutPrefix(m.subject, "old."); isOld && slices.Contains(r.mapping, from.account) {
		m.subject = "a." + last
	}
	if anyMatches(from.permissions.Publish.Deny, m.subject) {
		return nil, "denied " + m.subject
	}
	if r.transformed[transform.OnPublish] != from.account || !matches("b.*", m.subject) {
		return []message{m}, ""
	}
	outputs, rejected := onPublish(m)
	if rejected {
		return nil, "rejected " + published + ": no"
	}
	for i := range outputs {
		if r.cachedRename && outputs[i].subject == "b.z" {
			outputs[i].subject = "a.z"
		}
	}
	return outputs, ""
}

// pass returns what the transform of an account at an egress hook makes of messages.
func (r *naiveRouter) pass(hook transform.Hooks, account string, messages ...message) (outputs []message) {
	for _, m := range messages {
		if r.transformed[hook] != account || !matches("*.y", m.subject) {
			outputs = append(outputs, m)
			continue
		}
		for _, body := range onEgress(hook, m.body) {
			output := m
			output.body = body
			outputs = append(outputs, output)
		}
	}
	return outputs
}

// importedReply stands for the reply subject that a service import makes up.
const importedReply = "_R_"

// route returns the obligations of a message in an account.
func (r *naiveRouter) route(from *user, account string, m message) []obligation {
	offers := r.offers(from, account, m.subject, m)
	space, last, _ := strings.Cut(m.subject, ".")
	for _, p := range r.streams {
		if p.exporter == account && space == "a" {
			crossed := r.pass(transform.OnImport, p.importer, r.pass(transform.OnExport, account, m)...)
			offers = append(offers, r.offers(from, p.importer, "from"+account+"."+last, crossed...)...)
		}
	}
	obligations := grouped(offers)
	exporter := strings.TrimPrefix(space, "to")
	if r.chained && account == "B" && m.subject == "svcB.z" {
		exporter = "C"
	} else if !slices.Contains(r.services, pair{account, exporter}) {
		return obligations
	}
	m.subject = "svc" + exporter + "." + last
	m.header = "imported"
	if m.reply != "" {
		m.reply = importedReply
	}
	for _, request := range r.pass(transform.OnExport, exporter, r.pass(transform.OnImport, account, m)...) {
		obligations = append(obligations, r.route(from, exporter, request)...)
	}
	return obligations
}

// offers returns an offer for each subscription of an account that may get the messages under a subject.
func (r *naiveRouter) offers(from *user, account, subject string, messages ...message) (offers []offer) {
	for _, sub := range r.subs {
		to := sub.user
		wanted := to.account == account && matches(sub.subject, subject) && !sub.expired()
		if !wanted || to == from && to.noEcho || anyMatches(to.permissions.Subscribe.Deny, subject) {
			continue
		}
		o := offer{sub: sub, messages: slices.Clone(messages)}
		for i := range o.messages {
			o.messages[i].sid = sub.sid
			o.messages[i].subject = subject
			if to.noHeaders {
				o.messages[i].header = ""
			}
		}
		// A hub runs it for a leaf node's connection. The leaf nodes have no transforms of their own.
		fromHub := to.behindLeaf && from.server.ClusterName() != to.server.ClusterName()
		if fromHub || !to.behindLeaf && !to.isService() {
			o.messages = r.pass(transform.OnDeliver, account, o.messages...)
		}
		offers = append(offers, o)
	}
	return offers
}

// grouped joins the offers of each queue group. A group spans the accounts that import a stream.
func grouped(offers []offer) (obligations []obligation) {
	for _, o := range offers {
		i := slices.IndexFunc(obligations, func(other obligation) bool { return other[0].sub.queue == o.sub.queue })
		if i < 0 || o.sub.queue == "" {
			obligations = append(obligations, obligation{o})
		} else {
			obligations[i] = append(obligations[i], o)
		}
	}
	return obligations
}
