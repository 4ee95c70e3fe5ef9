package broker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/passage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// rejectionResponse follows the sid in the response to a rejected request.
const rejectionResponse = "109 185\r\nNATS/1.0 403 rejected by test: no\r\n" +
	"Nats-Service-Error: rejected by test: no\r\nNats-Service-Error-Code: 403\r\n\r\n" +
	`{"error":{"code":503,"err_code":10077,"description":"rejected by test: no"}}` + "\r\n"

// trade is a broker with two accounts. shop exports the streams orders.> and the services
// ask.*, desk imports them as in.orders.> and ask.*.
type trade struct {
	t *testing.T
	*broker.Broker
}

func newTrade(t *testing.T, stages ...passage.Stage) *trade {
	t.Helper()
	accounts := account.NewSet()
	change, err := accounts.Prepare(account.Definitions{Accounts: []account.Definition{
		{Name: "shop", Limits: account.Unlimited(), Exports: []*exchange.Export{
			{Kind: exchange.Streams, Subject: "orders.>"}, {Kind: exchange.Services, Subject: "ask.*"},
		}},
		{Name: "desk", Limits: account.Unlimited(), Imports: []*exchange.Import{
			{Kind: exchange.Streams, Account: "shop", Subject: "orders.>", Prefix: "in"},
			{Kind: exchange.Services, Account: "shop", Subject: "ask.*"},
		}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	j := new(judge)
	j.set(func(a *auth.Attempt) auth.Verdict {
		of, _, _ := strings.Cut(a.User, "/")
		return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: a.User, Account: of}}
	})
	b, err := broker.New(broker.Options{DontListen: true, Accounts: accounts, Authenticator: j})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	b.SetTransforms(stages, func() {})
	return &trade{t, b}
}

// party is a client of a trade.
type party struct {
	t      *testing.T
	client *broker.Client
	out    *recorder
}

// join connects a user, who is in the account that stands before a slash in the name.
func (b *trade) join(user, lines string) *party {
	b.t.Helper()
	p := &party{b.t, nil, new(recorder)}
	var err error
	if p.client, err = b.Attach(broker.Conn{Transport: p.out}); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() { p.client.Finish(nil) })
	p.say(fmt.Sprintf("CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true,\"user\":%q}\r\n", user))
	p.out.forget()
	p.say(lines)
	return p
}

func (p *party) say(lines string) { take(p.t, p.client, lines) }

// expect compares all that the party was told since the last time.
func (p *party) expect(want string) {
	p.t.Helper()
	if got := p.out.String(); got != want {
		p.t.Errorf("got  %q\nwant %q", got, want)
	}
	p.out.forget()
}

// at is a stage at another place.
func at(hook transform.Hooks, s passage.Stage) passage.Stage {
	s.Hook = hook
	return s
}

// in is a stage for one account.
func in(name string, s passage.Stage) passage.Stage {
	concerns := s.Concerns
	s.Concerns = func(account string, connection auth.ConnectionType, subject []byte) bool {
		return account == name && concerns(account, connection, subject)
	}
	return s
}

// answering is a transformer with one answer for all messages.
func answering(answer func(a *transform.Answer)) *transformer {
	return &transformer{answer: func(_ transform.Message, a *transform.Answer) error { answer(a); return nil }}
}

func withPayload(text string) transform.Change { return transform.Change{}.WithPayload([]byte(text)) }

// What becomes of messages on their way to subscribers.
func TestOnDeliver(t *testing.T) {
	t.Parallel()
	failing := &transformer{answer: func(transform.Message, *transform.Answer) error { return errors.New("on purpose") }}
	onSubject := func(s passage.Stage) passage.Stage { s.Dependence = transform.OnSubject; return s }
	waits := func(s passage.Stage) passage.Stage { s.Timeout = patience; return s }
	passes := func(s passage.Stage) passage.Stage { s.Failure = transform.Unchanged; return s }
	refusal := "-ERR 'Permissions Violation for Publish to \"a\": rejected by test: no'\r\n"
	large := strings.Repeat("x", 9000)
	for name, test := range map[string]struct {
		stages      []passage.Stage
		publish     string
		heard, told string
	}{
		"kept":          {[]passage.Stage{stage("a", answering((*transform.Answer).Keep))}, "PUB a 1\r\nx\r\n", "MSG a 1 1\r\nx\r\n", ""},
		"not concerned": {[]passage.Stage{stage("b", answering((*transform.Answer).Drop))}, "PUB a 1\r\nx\r\n", "MSG a 1 1\r\nx\r\n", ""},
		"payload":       {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(withPayload("xyz")) }))}, "PUB a 1\r\nx\r\n", "MSG a 1 3\r\nxyz\r\n", ""},
		"large payload": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(withPayload(large)) }))}, "PUB a 1\r\nx\r\n", "MSG a 1 9000\r\n" + large + "\r\n", ""},
		"header": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) {
			a.Replace(transform.Change{}.WithHeader([]byte("NATS/1.0\r\nA: b\r\n\r\n")))
		}))}, "PUB a 1\r\nx\r\n", "HMSG a 1 18 19\r\nNATS/1.0\r\nA: b\r\n\r\nx\r\n", ""},
		"reply":   {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(transform.Change{}.WithReply([]byte("r"))) }))}, "PUB a q 1\r\nx\r\n", "MSG a 1 r 1\r\nx\r\n", ""},
		"subject": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(to("b")) }))}, "PUB a 1\r\nx\r\n", "MSG b 1 1\r\nx\r\n", ""},
		"subject, known": {[]passage.Stage{onSubject(stage("a", answering(func(a *transform.Answer) { a.Replace(to("b")) })))},
			"PUB a 1\r\nx\r\nPUB a 1\r\ny\r\n", "MSG b 1 1\r\nx\r\nMSG b 1 1\r\ny\r\n", ""},
		"one by one": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(to("b")) })), stage("b", answering(func(a *transform.Answer) { a.Replace(withPayload("y")) }))},
			"PUB a 1\r\nx\r\n", "MSG b 1 1\r\ny\r\n", ""},
		"known, then not": {[]passage.Stage{onSubject(stage("a", answering(func(a *transform.Answer) { a.Replace(to("b")) }))), stage("b", answering(func(a *transform.Answer) { a.Replace(withPayload("y")) }))},
			"PUB a 1\r\nx\r\n", "MSG b 1 1\r\ny\r\n", ""},
		"several": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Replace(withPayload("1"), transform.Change{}, to("b")) }))},
			"PUB a 1\r\nx\r\nPUB c 1\r\ny\r\n", "MSG a 1 1\r\n1\r\nMSG a 1 1\r\nx\r\nMSG b 1 1\r\nx\r\nMSG c 1 1\r\ny\r\n", ""},
		"too many":         {[]passage.Stage{passes(stage("a", answering(func(a *transform.Answer) { a.Replace(make([]transform.Change, 2000)...) })))}, "PUB a 1\r\nx\r\n", "MSG a 1 1\r\nx\r\n", ""},
		"dropped":          {[]passage.Stage{stage("a", answering((*transform.Answer).Drop))}, "PUB a 1\r\nx\r\nPUB b 1\r\ny\r\n", "MSG b 1 1\r\ny\r\n", ""},
		"dropped, known":   {[]passage.Stage{onSubject(stage("a", answering((*transform.Answer).Drop)))}, "PUB a 1\r\nx\r\nPUB b 1\r\ny\r\n", "MSG b 1 1\r\ny\r\n", ""},
		"dropped request":  {[]passage.Stage{stage("a", answering((*transform.Answer).Drop))}, "PUB a r 1\r\nx\r\n", "", ""},
		"rejected":         {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Reject("no") }))}, "PUB a 1\r\nx\r\n", "", refusal},
		"rejected, known":  {[]passage.Stage{onSubject(stage("a", answering(func(a *transform.Answer) { a.Reject("no") })))}, "PUB a 1\r\nx\r\n", "", refusal},
		"rejected request": {[]passage.Stage{stage("a", answering(func(a *transform.Answer) { a.Reject("no") }))}, "SUB r 7\r\nPUB a r 1\r\nx\r\n", "", "HMSG r 7 " + rejectionResponse},
		"fails":            {[]passage.Stage{stage("a", failing)}, "PUB a 1\r\nx\r\n", "", strings.Replace(refusal, ": no'", ": no answer'", 1)},
		"fails, passes":    {[]passage.Stage{passes(stage("a", failing))}, "PUB a 1\r\nx\r\n", "MSG a 1 1\r\nx\r\n", ""},
		"waits":            {[]passage.Stage{waits(stage("a", &transformer{answer: moving}))}, "PUB a 1\r\nx\r\nPUB b 1\r\ny\r\nPUB a 1\r\nz\r\n", "MSG moved.a 1 1\r\nx\r\nMSG b 1 1\r\ny\r\nMSG moved.a 1 1\r\nz\r\n", ""},
		"nobody there":     {[]passage.Stage{stage("a", answering((*transform.Answer).Drop))}, "SUB r 7\r\nPUB c.d r 0\r\n\r\n", "", "HMSG r 7 35 35\r\nNATS/1.0 503\r\nNats-Subject: c.d\r\n\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			for i := range test.stages {
				test.stages[i].Hook = transform.OnDeliver
			}
			b := newTrade(t, test.stages...)
			subscriber, publisher := b.join("shop", "SUB * 1\r\n"), b.join("shop", "")
			publisher.say(test.publish)
			subscriber.expect(test.heard)
			publisher.expect(test.told)
		})
	}
}

// All subscribers share one answer, whether they are in a queue group or not, and others
// are not changed by it.
func TestOnDeliverIsAskedOnce(t *testing.T) {
	t.Parallel()
	stamp := answering(func(a *transform.Answer) { a.Replace(withPayload("stamped")) })
	b := newTrade(t, at(transform.OnDeliver, in("shop", stage("orders", stamp))))
	var parties []*party
	for _, lines := range []string{"SUB orders.> 1\r\n", "SUB orders.new 1\r\n", "SUB orders.* q 1\r\n", "SUB > 1\r\n"} {
		parties = append(parties, b.join("shop", lines))
	}
	desk, service := b.join("desk", "SUB in.> 1\r\n"), newCollector(t, b.Broker)
	if err := service.service.Subscribe("shop", "orders.new", ""); err != nil {
		t.Fatal(err)
	}
	b.join("shop", "PUB orders.new 1\r\nx\r\nPUB orders.new 1\r\ny\r\n")
	for _, p := range parties {
		p.expect(strings.Repeat("MSG orders.new 1 7\r\nstamped\r\n", 2))
	}
	desk.expect("MSG in.orders.new 1 1\r\nx\r\nMSG in.orders.new 1 1\r\ny\r\n")
	if got := service.wait(t, 2); !strings.HasSuffix(got[0], " x") || !strings.HasSuffix(got[1], " y") {
		t.Errorf("the service got %q", got)
	}
	if n := stamp.asked.Load(); n != 2 {
		t.Errorf("asked about %d messages, want 2", n)
	}
}

// Who reads the subscriber is asked once for each user.
func TestOnDeliverBySubscriber(t *testing.T) {
	t.Parallel()
	var batches []string
	personal := &personal{seen: func(b *transform.Batch) { batches = append(batches, b.Subscriber) }}
	s := at(transform.OnDeliver, stage("a", personal))
	s.Reads |= transform.Subscriber
	b := newTrade(t, s)
	ann, other, bob := b.join("shop/ann", "SUB a 1\r\n"), b.join("shop/ann", "SUB a 2\r\n"), b.join("shop/bob", "SUB a 1\r\n")
	b.join("shop", "PUB a 1\r\nx\r\nPUB a 1\r\ny\r\n")
	ann.expect("MSG a 1 8\r\nshop/ann\r\nMSG a 1 8\r\nshop/ann\r\n")
	other.expect("MSG a 2 8\r\nshop/ann\r\nMSG a 2 8\r\nshop/ann\r\n")
	bob.expect("MSG a 1 8\r\nshop/bob\r\nMSG a 1 8\r\nshop/bob\r\n")
	if len(batches) != 2 {
		t.Errorf("asked in the batches %q", batches)
	}
}

// personal writes the subscriber into the payload.
type personal struct {
	transformer
	seen func(*transform.Batch)
}

func (p *personal) Transform(_ context.Context, b *transform.Batch, a *transform.Answer) error {
	p.seen(b)
	for range b.Messages {
		a.Replace(withPayload(b.Subscriber))
	}
	return nil
}

// Messages that go from one account to another.
func TestOnImportAndExport(t *testing.T) {
	t.Parallel()
	change := func(c transform.Change) *transformer {
		return answering(func(a *transform.Answer) { a.Replace(c) })
	}
	for name, test := range map[string]struct {
		stages           []passage.Stage
		shop, desk, told string // what subscribers and the publisher are told
	}{
		"export":               {[]passage.Stage{at(transform.OnExport, in("shop", stage("orders", change(withPayload("y")))))}, "x", "MSG in.orders.new 1 1\r\ny\r\n", ""},
		"export of the other":  {[]passage.Stage{at(transform.OnExport, in("desk", stage("", change(withPayload("y")))))}, "x", "MSG in.orders.new 1 1\r\nx\r\n", ""},
		"import":               {[]passage.Stage{at(transform.OnImport, in("desk", stage("in.orders", change(withPayload("y")))))}, "x", "MSG in.orders.new 1 1\r\ny\r\n", ""},
		"import of the other":  {[]passage.Stage{at(transform.OnImport, in("shop", stage("", change(withPayload("y")))))}, "x", "MSG in.orders.new 1 1\r\nx\r\n", ""},
		"export, subject":      {[]passage.Stage{at(transform.OnExport, stage("orders", change(to("orders.old"))))}, "x", "MSG in.orders.old 1 1\r\nx\r\n", ""},
		"export, out of reach": {[]passage.Stage{at(transform.OnExport, stage("orders", change(to("secret"))))}, "x", "", ""},
		"import, subject":      {[]passage.Stage{at(transform.OnImport, stage("in.orders", change(to("bought"))))}, "x", "MSG bought 1 1\r\nx\r\n", ""},
		"export rejects": {[]passage.Stage{at(transform.OnExport, stage("orders", answering(func(a *transform.Answer) { a.Reject("no") })))}, "x", "",
			"-ERR 'Permissions Violation for Publish to \"orders.new\": rejected by test: no'\r\n"},
		"all of them": {[]passage.Stage{
			at(transform.OnExport, stage("orders.new", change(to("orders.b")))), at(transform.OnImport, stage("in.orders.b", change(withPayload("y")))),
			at(transform.OnDeliver, in("desk", stage("in.orders.b", &transformer{answer: moving}))),
		}, "x", "MSG moved.in.orders.b 1 1\r\ny\r\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTrade(t, test.stages...)
			shop, desk, publisher := b.join("shop", "SUB orders.* 1\r\n"), b.join("desk", "SUB in.> 1\r\n"), b.join("shop", "")
			publisher.say("PUB orders.new 1\r\nx\r\n")
			shop.expect("MSG orders.new 1 1\r\n" + test.shop + "\r\n")
			desk.expect(test.desk)
			publisher.expect(test.told)
		})
	}
}

// Requests to a service of another account, and their answers.
func TestRequestsBetweenAccounts(t *testing.T) {
	t.Parallel()
	payload := func(text string) *transformer {
		return &transformer{answer: func(m transform.Message, a *transform.Answer) error {
			a.Replace(withPayload(string(m.Payload) + text))
			return nil
		}}
	}
	rejects := answering(func(a *transform.Answer) { a.Reject("no") })
	const refused = "HMSG r 1 " + rejectionResponse
	for name, test := range map[string]struct {
		stages []passage.Stage
		served string // subject and payload, as the service gets them
		told   string
	}{
		"in order": {[]passage.Stage{
			at(transform.OnExport, in("shop", stage("ask", payload("-export")))), at(transform.OnImport, in("desk", stage("ask", payload("-import")))),
		}, "ask.price ?-import-export", ""},
		"export, subject":   {[]passage.Stage{at(transform.OnExport, stage("ask", answering(func(a *transform.Answer) { a.Replace(to("ask.v2.price")) })))}, "ask.v2.price ?", ""},
		"import, subject":   {[]passage.Stage{at(transform.OnImport, stage("ask", answering(func(a *transform.Answer) { a.Replace(to("ask.cost")) })))}, "ask.cost ?", ""},
		"export rejects":    {[]passage.Stage{at(transform.OnExport, stage("ask", rejects))}, "", refused},
		"import rejects":    {[]passage.Stage{at(transform.OnImport, stage("ask", rejects))}, "", refused},
		"delivery rejects":  {[]passage.Stage{at(transform.OnDeliver, in("shop", stage("ask", rejects)))}, "", refused},
		"delivery to shop":  {[]passage.Stage{at(transform.OnDeliver, in("shop", stage("ask", payload("!"))))}, "ask.price ?!", ""},
		"delivery to desk":  {[]passage.Stage{at(transform.OnDeliver, in("desk", stage("r", payload("!"))))}, "ask.price ?", "!"},
		"nobody is dropped": {[]passage.Stage{at(transform.OnExport, stage("ask", answering((*transform.Answer).Drop)))}, "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			b := newTrade(t, test.stages...)
			service, requester := b.join("shop", "SUB ask.> 1\r\n"), b.join("desk", "SUB r 1\r\n")
			requester.say("PUB ask.price r 1\r\n?\r\n")
			if test.served == "" {
				service.expect("")
				requester.expect(test.told)
				return
			}
			heard := strings.Fields(service.out.String()) // HMSG subject 1 reply sizes header payload
			if got := heard[1] + " " + heard[len(heard)-1]; got != test.served {
				t.Fatalf("served %q, want %q", got, test.served)
			}
			service.say("PUB " + heard[3] + " 2\r\nok\r\n")
			requester.expect(fmt.Sprintf("MSG r 1 %d\r\nok%s\r\n", 2+len(test.told), test.told))
		})
	}
}

// What a service sends is shown under the subject that receivers are told.
func TestOnDeliverOfServices(t *testing.T) {
	t.Parallel()
	f := &transformer{answer: moving}
	b := newTrade(t, at(transform.OnDeliver, stage("orders", f)))
	p := b.join("shop", "SUB inbox 1\r\n")
	s := newCollector(t, b.Broker).service
	batch := []broker.Outgoing{
		{To: []byte("inbox"), Subject: []byte("orders.1"), Body: []byte("x")}, {To: []byte("inbox"), Subject: []byte("other"), Body: []byte("y")},
		{To: []byte("nowhere"), Subject: []byte("orders.2"), Body: []byte("z")},
	}
	if err := s.Send("shop", batch); err != nil {
		t.Fatal(err)
	}
	p.expect("MSG moved.orders.1 1 1\r\nx\r\nMSG other 1 1\r\ny\r\n")
	if !batch[0].Reached || !batch[1].Reached || batch[2].Reached {
		t.Errorf("reached: %t %t %t", batch[0].Reached, batch[1].Reached, batch[2].Reached)
	}
	if n := f.asked.Load(); n != 1 {
		t.Errorf("asked about %d messages, want 1", n)
	}
}

// Messages of one read on several subjects are shown together, also where plans are not
// kept.
func TestOnDeliverInBatches(t *testing.T) {
	t.Parallel()
	f := &transformer{answer: moving, begun: make(chan int, 1000)}
	b := newTrade(t, at(transform.OnDeliver, stage("a", f)))
	p, publisher := b.join("shop", "SUB a.* 1\r\n"), b.join("shop", "")
	for round := range 2 {
		var lines, want strings.Builder
		for i := range 300 {
			fmt.Fprintf(&lines, "PUB a.%d-%d 3\r\n%03d\r\n", round, i, i)
			if i%10 != 7 {
				fmt.Fprintf(&want, "MSG %sa.%d-%d 1 3\r\n%03d\r\n", strings.Repeat("moved.", min(1, (8-i%10)*(8-i%10))), round, i, i)
			}
		}
		publisher.say(lines.String())
		p.expect(want.String())
	}
	var sizes []int
	for len(f.begun) > 0 {
		sizes = append(sizes, <-f.begun)
	}
	if got := fmt.Sprint(sizes); got != "[256 44 256 44]" {
		t.Errorf("batches of %s", got)
	}
}

// A verbose client gets one answer for each message.
func TestVerboseOnDeliver(t *testing.T) {
	t.Parallel()
	b := newTrade(t, at(transform.OnDeliver, stage("a", &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		if bytes.Equal(m.Payload, []byte("x")) {
			a.Reject("no")
		} else {
			a.Keep()
		}
		return nil
	}})))
	b.join("shop", "SUB a 1\r\n")
	p := b.join("shop", "CONNECT {\"verbose\":true,\"user\":\"shop\"}\r\n")
	p.out.forget()
	p.say("PUB a 1\r\ny\r\nPUB a 1\r\nx\r\nPUB a 1\r\nz\r\n")
	p.expect("+OK\r\n-ERR 'Permissions Violation for Publish to \"a\": rejected by test: no'\r\n+OK\r\n")
}

// A connection that is closed while a transformer has its messages does not wait for it.
func TestCloseWhileDelivering(t *testing.T) {
	t.Parallel()
	f := &transformer{answer: moving, hold: make(chan struct{}), begun: make(chan int, 1)}
	s := at(transform.OnDeliver, stage("in", f))
	s.Timeout = time.Hour
	b := newBroker(t)
	b.SetTransforms([]passage.Stage{s}, func() {})
	other, p := plugIn(t, b, 1), plugIn(t, b, 2)
	other.say("SUB > 1\r\n")
	other.barrier(t, 1)
	p.say("PUB in 4\r\nlost\r\n")
	<-f.begun
	p.client.Close(broker.Kicked)
	p.say("PING\r\n") // a transport that was interrupted notices as well
	select {
	case <-p.over:
	case <-time.After(patience):
		t.Fatal("the connection still waits for the transformer")
	}
	close(f.hold)
	f.calls.Wait()
	other.barrier(t, 2)
	if got := other.wait(t, "", func([]byte) bool { return true }); bytes.Contains(got, []byte("lost")) {
		t.Error("a message of a closed connection was delivered")
	}
}

// A request that transformers send round between accounts is handed on once, and reported.
func TestLoopsAreCut(t *testing.T) {
	t.Parallel()
	accounts := account.NewSet()
	offers := func(name, subject, from, taken string) account.Definition {
		return account.Definition{
			Name: name, Limits: account.Unlimited(), Exports: []*exchange.Export{{Kind: exchange.Services, Subject: subject}},
			Imports: []*exchange.Import{{Kind: exchange.Services, Account: from, Subject: taken}},
		}
	}
	change, err := accounts.Prepare(account.Definitions{Accounts: []account.Definition{offers("$G", "there.*", "B", "back.*"), offers("B", "back.*", "$G", "there.*")}})
	if err != nil {
		t.Fatal(err)
	}
	change.Commit()
	log := new(notebook)
	b, err := broker.New(broker.Options{DontListen: true, Accounts: accounts, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Shutdown)
	swap := &transformer{answer: func(m transform.Message, a *transform.Answer) error {
		if bytes.HasPrefix(m.Subject, []byte("back")) {
			a.Replace(to("there.x"))
		} else {
			a.Replace(to("back.x"))
		}
		return nil
	}}
	b.SetTransforms([]passage.Stage{at(transform.OnExport, stage("", swap))}, func() {})
	hear(t, b, strings.Repeat("PUB back.x r 1\r\n?\r\n", 3))
	if n := swap.asked.Load(); n != 6 {
		t.Errorf("asked %d times about 3 requests that two accounts hand on", n)
	}
	if !log.has("form a service import cycle") {
		t.Error("not reported")
	}
}
