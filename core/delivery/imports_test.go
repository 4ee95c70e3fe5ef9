package delivery_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/forward"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/core/delivery/rights"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/transform"
)

// withService returns accounts in which A imports B's service "work" as "help".
func withService(adjust func(*exchange.Export, *exchange.Import)) []account.Definition {
	accounts := sharing(serviceImport("B", "work", "help"))
	adjust(accounts[1].Exports[0], accounts[0].Imports[0])
	return accounts
}

func TestServiceMayRespondAsOftenAndAsLongAsItsExportSays(t *testing.T) {
	cases := map[string]exchange.Response{"single": exchange.Single, "several": exchange.Several}
	inEachCase(t, cases, func(t *testing.T, n *network, response exchange.Response) {
		s := n.server("s", withService(func(e *exchange.Export, _ *exchange.Import) {
			e.Response = response
			e.Threshold = time.Second
		})...)
		requester, responder := s.connect("A").subscribe("inbox 1"), s.connect("B").subscribe("work 1")
		requester.send("help inbox x", "help inbox y")
		requests := responder.received()
		expectEqual(t, "the requester can be reached", s.account("B").HasReceiver(requests[0].reply), true)
		elapse(700 * time.Millisecond)
		responder.send(requests[0].reply + " own.reply one")
		first := requester.only()
		expectEqual(t, "the first response", first.String(), "1 inbox "+first.reply+" one")
		expectEqual(t, "its reply subject is mapped", strings.HasPrefix(first.reply, "_R_."), true)
		elapse(700 * time.Millisecond)
		responder.send(requests[0].reply+" two", requests[1].reply+" late")
		responder.publish(message{subject: requests[0].reply},
			message{subject: requests[0].reply, body: "after the end"})
		if response == exchange.Single {
			requester.expect()
		} else {
			requester.expect("1 inbox two", "1 inbox")
		}
		expectEqual(t, "the requester can be reached", s.account("B").HasReceiver(requests[0].reply), false)
	})
}

func TestServiceLearnsWhoAsksOnlyIfTheImportSharesIt(t *testing.T) {
	inEachCase(t, map[string]bool{"shared": true, "private": false}, func(t *testing.T, n *network, share bool) {
		s := n.cluster("east", 1, withService(func(_ *exchange.Export, i *exchange.Import) { i.Share = share })...)[0]
		requester, responder := s.connect("A"), s.connect("B").subscribe("work 1")
		requester.send("help x")
		want := `{"acc":"A","rtt":1000000}`
		if share {
			want = `{"acc":"A","rtt":1000000,"user":"` + requester.name + `","server":"east1","cluster":"east"}`
		}
		expectEqual(t, "request info", responder.only().field("Nats-Request-Info"), want)
	})
}

func TestMappingOfTheExporterAppliesToImportedRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		accounts := sharing(serviceImport("B", "work", "help"))
		accounts[1].Mappings = append(accounts[1].Mappings, mapped("work", always("part.{{random(3)}}")))
		s := n.server("s", accounts...)
		responder := s.connect("B").subscribe("part.* 1")
		s.connect("A").send(repeated(100, "help %d")...)
		subjects := make(map[string]bool)
		for _, subject := range subjectsByBody(t, responder) {
			subjects[subject] = true
		}
		expectEqual(t, "subjects", subjects, map[string]bool{"part.0": true, "part.1": true, "part.2": true})
	})
}

func TestRequestPassesEachExportOnceAndNoStreamExport(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		accounts := sharing(serviceImport("B", "work", "help"), streamImport("B", "work", "leak"))
		accounts[1].Imports = []*exchange.Import{serviceImport("B", "work", "work")}
		s := n.server("s", accounts...)
		requester, responder := s.connect("A").subscribe("leak 1"), s.connect("B").subscribe("work 1")
		requester.send("help x", "help y")
		responder.expect("1 work x", "1 work y")
		requester.expect()
		expectText(t, strings.Join(s.log.take(), "|"), "form a service import cycle")
		expectEqual(t, "imports help", s.account("A").ImportsService("*"), true)
		expectEqual(t, "imports another", s.account("A").ImportsService("other"), false)
	})
}

func measured(e *exchange.Export, _ *exchange.Import) {
	e.Latency = &exchange.Latency{Subject: "metrics", Sampling: 100}
	e.Threshold = time.Minute
}

// takeMetrics returns the status, the responder, and the service, system and total time of each new metric.
func (s *server) takeMetrics() (metrics []string) {
	elapse(0)
	for _, line := range s.metrics.take() {
		var m struct {
			Status                 int
			Responder              requestinfo.Info
			Service, System, Total time.Duration
		}
		err := json.Unmarshal([]byte(strings.TrimPrefix(line, "B metrics ")), &m)
		if err != nil {
			s.t.Fatalf("%s: %v", line, err)
		}
		metrics = append(metrics,
			fmt.Sprintf("%d %s %v %v %v", m.Status, m.Responder.Server, m.Service, m.System, m.Total))
	}
	return metrics
}

func TestLatencyMetricTellsHowEachRequestEnded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", withService(measured)...)
		requester := s.connect("A").subscribe("inbox 1")
		requester.send("help inbox x")
		expectList(t, "without a responder", s.takeMetrics(), "503  0s 0s 0s")
		responder := s.connect("B").subscribe("work 1")
		requester.send("help inbox x")
		elapse(time.Second)
		responder.send(responder.only().reply + " y")
		expectList(t, "with a response", s.takeMetrics(), "200 s 999ms 0s 1.001s")
		requester.send("help x", "help inbox x")
		expectList(t, "without a reply subject", s.takeMetrics(), "400  0s 0s 0s")
		elapse(61 * time.Second)
		expectList(t, "without a response", s.takeMetrics(), "504  0s 0s 0s")
		requester.subscribe("other 2").send("help inbox x")
		requester.unsubscribe("2")
		elapse(time.Second)
		expectList(t, "while the requester waits", s.takeMetrics())
		requester.unsubscribe("1")
		elapse(time.Second)
		expectList(t, "without a requester", s.takeMetrics(), "408  0s 0s 0s")
	})
}

func TestLatencyMetricJoinsTheMeasurementsOfTwoServers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		from, to := topologies["route"](n, withService(measured)...)
		requester, responder := from.connect("A").subscribe("inbox 1"), to.connect("B").subscribe("work 1")
		request := func() (report func()) {
			n.settle()
			requester.send("help inbox x")
			elapse(100 * time.Millisecond)
			n.settle()
			elapse(time.Second)
			responder.send(responder.only().reply + " y")
			document, found := strings.CutPrefix(to.metrics.take()[0], "$SYS "+from.LatencyReportSubject()+" ")
			expectEqual(t, "the report is for the requester's server", found, true)
			return func() { expectEqual(t, "error", from.MergeLatencyReport([]byte(document)), nil) }
		}
		const joined = "200 east2 999ms 100ms 1.101s"
		request()()
		n.settle()
		expectList(t, "report first", from.takeMetrics(), joined)

		report := request()
		n.settle()
		expectList(t, "before the report", from.takeMetrics())
		report()
		expectList(t, "response first", from.takeMetrics(), joined)

		report = request()
		n.settle()
		elapse(3 * time.Second)
		report()
		elapse(3 * time.Second)
		expectList(t, "late report", from.takeMetrics(), "200  1.1s 0s 1.101s")
		requester.expect("1 inbox y", "1 inbox y", "1 inbox y")
	})
}

func TestResponseCannotBecomeACommand(t *testing.T) {
	inEachCase(t, topologies, func(t *testing.T, n *network, join topology) {
		const command = "$JS.API.STREAM.DELETE.S"
		from, to := join(n)
		api := to.addService("A").subscribe("$JS.API.> 1").subscribe("$JS.ACK.> 2")
		sender := from.addService("A")
		sender.target.SendForOthers()
		n.settle()
		sender.send(command+" x", command+" reply x", ack(1, 0)+" +ACK")
		from.connect("A").send(command + " own")
		n.settle()
		api.expect("2 "+ack(1, 0)+" +ACK", "1 "+command+" own")
		expectEqual(t, "refusals", from.Drops().Total(drops.Command), 2)
	})
}

func TestImportCannotRenameAResponseToACommand(t *testing.T) {
	inEachCase(t, without("leaf"), func(t *testing.T, n *network, join topology) {
		from, to := join(n, sharing(streamImport("B", "harmless", "$JS.API.STREAM.DELETE.S"))...)
		api := to.addService("A").subscribe("$JS.API.> 1")
		sender := from.addService("B")
		sender.target.SendForOthers()
		n.settle()
		sender.send("harmless response", "harmless reply dead-letter")
		from.connect("B").send("harmless reply request")
		n.settle()
		api.expect("1 $JS.API.STREAM.DELETE.S reply request")
	})
}

func TestResponderMayAnswerEachRequestOnceButNotWithACommand(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		responder := s.connect("A").restrict(auth.Permissions{Responses: &auth.Responses{}}).subscribe("help 1")
		requester := s.connect("A").subscribe("inbox 1").subscribe("$JS.API.> 2")
		requester.send("help inbox x", "help $JS.API.INFO x")
		responder.send("inbox one", "inbox two", "$JS.API.INFO three")
		requester.expect("1 inbox one")
		responder.expectOutcomes("denied inbox", "denied $JS.API.INFO")
	})
}

func TestClientCannotUseReservedSubjects(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s")
		subscriber, free := s.connect("A").subscribe("> 1"), s.connect("A")
		free.send("_GR_.x y", "$NRG.x y", "a _R_.x y", "a $JS.ACK.x y", "a _other y")
		free.expectOutcomes("denied _GR_.x", "denied $NRG.x", "denied reply _R_.x", "denied reply $JS.ACK.x")
		restricted := s.connect("A").restrict(denying("$JS.API.STREAM.>"))
		restricted.send("a $JS.API.STREAM.DELETE.S y", "a $JS.API.INFO y")
		restricted.expectOutcomes("denied reply $JS.API.STREAM.DELETE.S")
		subscriber.expect("1 a _other y", "1 a $JS.API.INFO y")
	})
}

const createConsumer = "$JS.API.CONSUMER.CREATE.S"

func consumerRequest(field, subject string) string {
	if field == "deliver_subject" {
		return fmt.Sprintf(`%s {"config":{"deliver_subject":%q}}`, createConsumer, subject)
	}
	return fmt.Sprintf(`%s {"config":{"metadata":{%q:%q}}}`, createConsumer, field, subject)
}

func TestRequestCannotMakeTheServerSendWhereItsUserMayNot(t *testing.T) {
	inEachCase(t, map[string]bool{"client": false, "leaf node": true}, func(t *testing.T, n *network, isLeaf bool) {
		accounts := accountNamed("A")
		accounts.Exports = []*exchange.Export{{Subject: "exported"}}
		s := n.server("s", accounts)
		s.setStages(stageOn(transform.OnPublish, "A", "guarded", byBody),
			stageOn(transform.OnDeliver, "A", "read", byBody))
		api := s.addService("A").subscribe("$JS.> 1").subscribe("schedule 2")
		permissions := denying("guarded", "exported", "plain", "read", "$JS.API.STREAM.>")
		user := s.connect("A").restrict(permissions)
		if isLeaf {
			spoke := n.server("spoke")
			leafNode(spoke, s, &permissions)
			user = spoke.connect("A")
		}
		expectPassed := func(what string, want int) {
			t.Helper()
			n.settle()
			expectEqual(t, what, len(api.received()), want)
		}
		n.settle()
		for request, want := range map[string]int{
			consumerRequest("deliver_subject", "plain"):                   1,
			consumerRequest("deliver_subject", "guarded"):                 0,
			consumerRequest("deliver_subject", "exported"):                0,
			consumerRequest("deliver_subject", "$JS.API.STREAM.DELETE.S"): 0,
			consumerRequest("trellis.dead_letter", "allowed"):             1,
			consumerRequest("trellis.dead_letter", "plain"):               0,
			consumerRequest("trellis.forward", "allowed"):                 1,
			consumerRequest("trellis.forward", "plain"):                   0,
			"$JS.API.CONSUMER.MSG.NEXT.S.C plain 1":                       1,
			"$JS.API.CONSUMER.MSG.NEXT.S.C guarded 1":                     0,
			ack(1, 0) + " guarded +ACK":                                   1,
			ack(1, 0) + " guarded +NXT":                                   0,
			"$JS.API.INFO $JS.API.STREAM.DELETE.S x":                      0,
		} {
			user.send(request)
			expectPassed(request, want)
		}
		for fields, want := range map[[2]string]int{
			{"plain", "allowed"}: 1, {"plain", "plain"}: 0, {"guarded", "allowed"}: 0, {"allowed", "read"}: 0,
		} {
			block := headerBlock("Nats-Schedule-Target: "+fields[0], "Nats-Schedule-Source: "+fields[1])
			user.publish(message{subject: "schedule", header: block})
			expectPassed(block, want)
		}
	})
}

func TestRequestForAConsumerCarriesNoMoreRightsThanItsUserHas(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(
			serviceImport("B", "$JS.API.CONSUMER.>", "B.API.CONSUMER.>"), serviceImport("B", "work.*", "help.*"))...)
		own, other := s.addService("A").subscribe("$JS.API.> 1"), s.addService("B").subscribe("$JS.API.> 1")
		user := s.connect("A").restrict(denying("help.secret"))
		for _, subject := range []string{createConsumer, "B.API.CONSUMER.DURABLE.CREATE.S.C"} {
			user.publish(message{subject: subject, header: headerBlock("K: v"), body: "{}"})
		}
		for _, test := range []struct {
			request         message
			covered, beyond []string
		}{
			{own.only(), []string{"anything", "help.open"}, []string{"help.secret"}},
			{other.only(), []string{"work.open"}, []string{"work.secret", "anything"}},
		} {
			granted := rights.Read([]byte(test.request.header))
			for _, subject := range append(test.covered, test.beyond...) {
				expectEqual(t, "right to "+subject, granted.Covers(subject), slices.Contains(test.covered, subject))
			}
			expectEqual(t, "other header", test.request.field("K"), "v")
		}
	})
}

func TestForwardedMessagePassesAStreamImportOnlyOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(streamImport("B", "out", ""))...)
		stream, client := s.addStream("A", "out"), s.connect("A").subscribe("out 1")
		consumer := s.addService("B").subscribe("$FWD.> 1")
		consumer.target.SendForOthers()
		consumer.send("out $FWD.a" + forward.NotImportedMark + " x")
		expectText(t, consumer.only().header, forward.StatusImported)
		expectEqual(t, "copies", len(stream.received()), 1)
		consumer.send("out $FWD.a" + forward.ImportedMark + " x")
		consumer.expect()
		expectEqual(t, "messages for a client", len(client.received()), 2)
		client.close()
		consumer.send("out $FWD.a" + forward.ImportedMark + " x")
		expectText(t, consumer.only().header, forward.StatusWithheld)
		stream.expect()
	})
}

func TestConsumerLearnsThatAnImportTransformHasStoppedItsCopy(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing(serviceImport("B", "work", "help"))...)
		s.setStages(stageOn(transform.OnImport, "A", "help", byBody))
		stream, consumer := s.addStream("B", "work"), s.addService("A").subscribe("inbox 1")
		for body, want := range map[string]string{"reject": "no", "drop": "a transform between accounts"} {
			block := headerBlock("Nats-Msg-Id: " + forward.IDPrefix + "1")
			consumer.publish(message{subject: "help", reply: "inbox", header: block, body: body})
			response := consumer.only()
			expectText(t, response.header+response.body, "NATS/1.0 403", want, `"error"`)
			consumer.send("help inbox " + body)
			consumer.expect()
		}
		stream.expect()
	})
}

func TestGlobalSubscriptionServesEachAccountThatIsNotSuspended(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		servers := n.cluster("east", 2, sharing()...)
		s := servers[0]
		api, elsewhere := s.addService(account.System), servers[1].addService("A").subscribe("api.* $JS 1")
		config := delivery.SubscriptionConfig{Subject: "api.*", Queue: delivery.APIQueue, Key: []byte("1")}
		expectEqual(t, "error", s.SubscribeGlobal(&api.target, config, []string{"api.except"}), nil)
		expectEqual(t, "invalid exception", s.SubscribeGlobal(&api.target, config, []string{"a..b"}) != nil, true)
		expectEqual(t, "error", s.SuspendGlobal(&api.target, "C", true), nil)
		s.define(accountNamed("A"), accountNamed("B"), accountNamed("C"), accountNamed("D"))
		n.settle()
		expectEqual(t, "the account is in use", s.account("A").HasSubscribers(), false)
		s.connect("A").send(repeated(20, "api.x %d")...)
		expectEqual(t, "requests", len(api.received()), 20)
		sendInEach := func() {
			for _, name := range []string{"A", "B", "C", "D"} {
				s.connect(name).send("api.x "+name, "api.except "+name)
			}
			n.settle()
		}
		sendInEach()
		api.expect("1 api.x A", "1 api.x B", "1 api.x D")
		expectEqual(t, "error", s.SuspendGlobal(&api.target, "A", true), nil)
		expectEqual(t, "error", s.SuspendGlobal(&api.target, "C", false), nil)
		sendInEach()
		api.expect("1 api.x B", "1 api.x C", "1 api.x D")
		elsewhere.expect("1 api.x A", "1 api.except A")
		s.UnsubscribeGlobal(&api.target)
		sendInEach()
		api.expect()
		s.connect("A").subscribe("a 1")
		expectEqual(t, "the account is in use", s.account("A").HasSubscribers(), true)
	})
}

func TestWatcherLearnsOfEachAccountThatComesOrGoes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, n *network) {
		s := n.server("s", sharing()...)
		first := s.account("A")
		var seen lines
		cancel := s.WatchAccounts(func(a *delivery.Account, active bool) { seen.addf("%s %v", a.Name(), active) })
		s.account("B")
		s.RemoveAccounts([]*account.Account{first.Account})
		expectEqual(t, "active", s.ActiveAccount("A") != nil, false)
		cancel()
		s.account("A")
		expectList(t, "changes", seen.take(), "A true", "B true", "A false")
		_, err := s.Account("missing")
		expectEqual(t, "error", errors.Is(err, delivery.ErrNoAccount) && !s.HasAccount("missing"), true)
	})
}

func TestLastRequestOfAReadIsDeliveredAfterItsImportTransform(t *testing.T) {
	cases := map[string]int{"two subscribers": 2, "one with a deliver transform": 1}
	inEachCase(t, cases, func(t *testing.T, n *network, subscribers int) {
		s := n.server("s", sharing(serviceImport("B", "work", "help"))...)
		stages := []pipeline.Stage{stageOn(transform.OnImport, "A", "help", byBody)}
		if subscribers == 1 {
			stages = append(stages, stageOn(transform.OnDeliver, "B", "work", byBody))
		}
		s.setStages(stages...)
		var responders []*client
		for range subscribers {
			responders = append(responders, s.connect("B").subscribe("work 1"))
		}
		s.connect("A").send("help secret")
		for _, c := range responders {
			c.expect("1 work masked")
		}
	})
}
