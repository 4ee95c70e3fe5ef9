package webhooks_test

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestOutageUsesUpNoDeliveriesAndSlowsNoOtherEndpoint(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		down, up := newReceiver(t), newReceiver(t).start(accept)
		config := endpoints(down.endpoint("down", `retry: ["1s", "2s"]`), up.endpoint("up", ""))
		s := startSite(t, 1, config)
		s.createConsumer("down", 1)
		s.createConsumer("up", 1)
		s.awaitDoctor()
		const messages = 30
		vnet.ExpectDuration(t, 0, time.Second, func() {
			for i := range messages {
				s.publish(fmt.Sprint(i))
			}
			up.await(messages)
		})
		for range 3 {
			time.Sleep(time.Minute)
			s.reload(config)
			if status, body := s.get("/healthz"); status != http.StatusOK {
				t.Errorf("/healthz: %d %s", status, body)
			}
		}
		s.awaitDoctor("webhooks:down is down, with a backlog of 30: no connection", "refused")
		s.awaitMetric("up", `"down"`, "0")
		s.awaitMetric("up", `"up"`, "1")
		s.awaitMetric("backlog_messages", `"down"`, "30")
		for _, status := range []int{429, 502, 503} {
			down.start(respond(status))
			s.awaitDoctor(fmt.Sprint("is down, with a backlog of 30: HTTP ", status))
			check(t, down.server.Close())
		}
		down.start(accept)
		s.expectDeliveries("down", messages)
		s.awaitDeadLetters(0)
		s.awaitDoctor()
		s.awaitMetric("requests_total", `endpoint="down",result="200"`, "30")
		_, varz := s.get("/varz")
		s.expectNoSecret(varz + strings.Join(s.last().Log.Lines(), "\n"))
	})
}

func TestRetryAfterHoldsAllRequestsBack(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var isLimited atomic.Bool
		r := newReceiver(t).start(func(w http.ResponseWriter, _ request) {
			if !isLimited.Swap(true) {
				w.Header().Set("Retry-After", "25")
				w.WriteHeader(http.StatusTooManyRequests)
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		s.publish("a")
		s.awaitDoctor("HTTP 429")
		s.publish("b", "c")
		s.expectDeliveries("billing", 3)
		got := r.all()
		if wait := got[1].at.Sub(got[0].at); len(got) != 4 || wait < 25*time.Second || wait > 26*time.Second {
			t.Errorf("got %d requests, the second after %v", len(got), wait)
		}
	})
}

func TestReloadWithAnotherURLTakesOverTheWaitingMessages(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		wrong, right := newReceiver(t), newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(wrong.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		s.publish("a", "b")
		time.Sleep(40 * time.Second)
		vnet.ExpectDuration(t, 0, time.Second, func() {
			s.reload(endpoints(right.endpoint("billing", "")))
			right.await(2)
		})
		s.expectDeliveries("billing", 2)
	})
}

func TestMessageThatAlwaysFailsBecomesOneDeadLetterWhileOtherKeysGoOn(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		elsewhere := newReceiver(t).start(accept)
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			switch got.body {
			case "a bad":
				w.WriteHeader(http.StatusBadRequest)
			case "moved":
				http.Redirect(w, got.Request, "http://"+elsewhere.address, http.StatusTemporaryRedirect)
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", `retry: ["2s", "4s"]`)))
		s.createConsumer("billing", 4)
		s.publish("a bad", "a next", "moved", "b 1", "b 2")
		s.expectDeliveries("billing", 4+1+4+2)
		want := map[string]string{"a bad": "HTTP 400 Bad Request", "moved": "HTTP 307 Temporary Redirect"}
		if got := s.awaitDeadLetters(2); !maps.Equal(got, want) {
			t.Errorf("the dead letters are %q, want %q", got, want)
		}
		byBody := make(map[string][]request)
		for _, got := range r.all() {
			byBody[got.body] = append(byBody[got.body], got)
		}
		bad := byBody["a bad"]
		for i, delay := range []time.Duration{2 * time.Second, 4 * time.Second, 4 * time.Second} {
			if wait := bad[i+1].at.Sub(bad[i].at); wait < delay || wait > delay*5/4 || bad[i+1].id() != bad[0].id() {
				t.Errorf("retry %d came after %v, with the ID %s for %s", i+1, wait, bad[i+1].id(), bad[0].id())
			}
		}
		if !byBody["b 2"][0].at.Before(bad[1].at) || byBody["a next"][0].at.Before(bad[3].at) {
			t.Error("another key has waited for the failing message, or its own key has not")
		}
		if got := elsewhere.all(); len(got) > 0 {
			t.Errorf("the redirect's target got %v", got)
		}
		s.awaitMetric("exhausted_total", "billing", "2")
	})
}

func TestWorkQueueKeepsAnExhaustedMessageWithoutADeadLetter(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(respond(http.StatusBadRequest))
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		check(t, s.js.DeleteStream(t.Context(), "ORDERS"))
		stream, err := s.js.CreateStream(t.Context(), jetstream.StreamConfig{
			Name: "ORDERS", Subjects: []string{"orders.>"}, Retention: jetstream.WorkQueuePolicy,
		})
		check(t, err)
		s.create(jetstream.ConsumerConfig{Durable: "billing", MaxDeliver: 1})
		s.last().Log.Await("has max_deliver but no dead letter")
		s.publish("a")
		s.expectDeliveries("billing", 1)
		_, err = stream.GetMsg(t.Context(), 1)
		check(t, err)
	})
}

func TestSlowOrEndlessResponseCostsOneSlotUntilTheTimeout(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			switch got.body {
			case "silent":
				<-got.Context().Done()
			case "endless":
				for http.NewResponseController(w).Flush() == nil && got.Context().Err() == nil {
					fmt.Fprint(w, ".")
					time.Sleep(100 * time.Millisecond)
				}
			case "huge":
				for err := error(nil); err == nil; {
					_, err = w.Write(make([]byte, 1<<20))
				}
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", `timeout: "5s", concurrency: 3`)))
		s.createConsumer("billing", 1)
		s.awaitDoctor()
		vnet.ExpectDuration(t, 5*time.Second, 6*time.Second, func() {
			vnet.ExpectDuration(t, 0, time.Second, func() {
				s.publish("silent")
				r.await(1)
				s.publish("endless", "huge", "a", "b", "c")
				r.await(6)
			})
			s.expectDeliveries("billing", 6)
		})
		if got := s.awaitDeadLetters(1); got["silent"] != "no response within the timeout" {
			t.Errorf("the dead letters are %q", got)
		}
	})
}

func TestResponseThatEchoesTheRequestRevealsNoSecret(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			defer conn.Close()
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\n\r\n", got.RequestURI)
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		s.publish("a")
		if got := s.awaitDeadLetters(1); got["a"] != "no valid HTTP response" {
			t.Errorf("the dead letters are %q", got)
		}
		s.expectNoSecret(strings.Join(s.last().Log.Lines(), "\n"))
	})
}

func TestSlowReceiverGetsNoMoreThanTheConcurrencyAndIsReportedAsBehind(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var open atomic.Int32
		r := newReceiver(t).start(func(_ http.ResponseWriter, got request) {
			if n := open.Add(1); n > 2 {
				t.Errorf("%d requests are open", n)
			}
			defer open.Add(-1)
			select {
			case <-time.After(14 * time.Second):
			case <-got.Context().Done():
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", "concurrency: 2")))
		s.createConsumer("billing", 1)
		const messages = 50
		for i := range messages {
			s.publish(fmt.Sprint(i))
		}
		time.Sleep(5 * time.Minute)
		s.awaitDoctor("webhooks:billing is 5m", "behind")
		time.Sleep(30 * time.Second)
		s.expectDeliveries("billing", messages)
		s.awaitDeadLetters(0)
		s.awaitMetric("lag_seconds", "billing", "0")
	})
}

func TestGonePausesTheConsumerAndKeepsTheMessage(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(respond(http.StatusGone))
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		s.publish("a")
		s.awaitDoctor("webhooks:billing has a paused consumer", "HTTP 410 Gone", "nats consumer resume ORDERS billing")
		s.publish("b")
		time.Sleep(time.Minute)
		if got := r.all(); len(got) != 1 {
			t.Errorf("got %d requests during the pause", len(got)-1)
		}
		check(t, r.server.Close())
		r.start(accept)
		_, err := s.js.ResumeConsumer(t.Context(), "ORDERS", "billing")
		check(t, err)
		s.expectDeliveries("billing", 2)
		s.awaitDeadLetters(0)
		s.awaitDoctor()
	})
}

func TestMissingOrUnsuitableConsumerIsNamedAndWaitedFor(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(r.endpoint("billing", "account: TYPO")))
		s.awaitDoctor(`webhooks:billing`, `the account "TYPO"`)
		s.reload(endpoints(r.endpoint("billing", "")))
		check(t, s.js.DeleteStream(t.Context(), "ORDERS"))
		s.awaitDoctor(`webhooks:billing waits for the stream "ORDERS"`)
		s.createStream("ORDERS")
		s.publish("a")
		for reason, config := range map[string]jetstream.ConsumerConfig{
			"its ack_policy must be explicit": {AckPolicy: jetstream.AckAllPolicy},
			"it has a backoff":                {BackOff: []time.Duration{time.Minute}},
			"its ack_wait of 500ms must be":   {AckWait: 500 * time.Millisecond},
		} {
			s.awaitDoctor(`webhooks:billing waits for the consumer "billing"`)
			config.Durable = "billing"
			s.create(config)
			s.awaitDoctor("webhooks:billing refuses its consumer: " + reason)
			check(t, s.js.DeleteConsumer(t.Context(), "ORDERS", "billing"))
		}
		if status, _ := s.get("/healthz"); status != http.StatusOK || len(r.all()) > 0 {
			t.Errorf("/healthz answers %d, and the receiver got %v", status, r.all())
		}
		s.create(jetstream.ConsumerConfig{Durable: "billing", MaxRequestBatch: 2, MaxRequestExpires: time.Second})
		s.expectDeliveries("billing", 1)
		s.awaitDoctor()
	})
}
