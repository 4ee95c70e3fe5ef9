package webhooks_test

import (
	"bufio"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestRequestCarriesTheMessageAndNoHeaderReplacesTheServers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(r.endpoint("billing", `headers { authorization: "Bearer hidden" }`)))
		s.createConsumer("billing", 1)
		const payload = "caf\xe9\x00\r\n"
		header := nats.Header{
			"Content-Type": {"text/plain"}, "Region": {"eu", "us"}, "Bell": {"a\x07b"}, "Status": {"408"},
			"Authorization": {"forged"}, "Host": {"forged"}, "webhook-signature": {"forged"}, "webhook-id": {"forged"},
		}
		_, err := s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders.é", Data: []byte(payload), Header: header})
		check(t, err)
		_, err = s.js.Publish(t.Context(), "orders.é", nil)
		check(t, err)
		s.expectDeliveries("billing", 2)
		got := r.await(2)
		check(t, got[0].verify(secret))
		check(t, got[1].verify(secret))
		for name, want := range map[string]string{
			"Content-Type": "text/plain", "Nats-Subject": "orders.é", "Nats-Sequence": "1",
			"Authorization": "Bearer hidden", "Nats-Header-Authorization": "forged", "Nats-Header-Bell": "",
			"Nats-Header-Region": "eu,us", "Idempotency-Key": "",
		} {
			if value := strings.Join(got[0].Header.Values(name), ","); value != want {
				t.Errorf("%s is %q, want %q", name, value, want)
			}
		}
		if first := got[0]; first.body != payload || first.Host != r.address || first.RequestURI != "/hook?key=hidden" {
			t.Errorf("got %q at %s%s", first.body, first.Host, first.RequestURI)
		}
		if empty := got[1]; empty.ContentLength != 0 || empty.Header.Get("Content-Type") != "application/octet-stream" {
			t.Errorf("the empty message has the length %d and the headers %v", empty.ContentLength, empty.Header)
		}
	})
}

func TestReloadRotatesTheSecret(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		for i, secrets := range [][]string{{secret}, {secret, otherSecret}, {otherSecret}} {
			s.reload(endpoints(r.endpoint("billing", `secrets: ["`+strings.Join(secrets, `", "`)+`"]`)))
			s.publish("a")
			got := r.await(i + 1)[i]
			for _, key := range []string{secret, otherSecret} {
				if err := got.verify(key); (err == nil) != slices.Contains(secrets, key) {
					t.Errorf("step %d: verifying with %s: %v", i, key, err)
				}
			}
		}
	})
}

func TestRecreatedStreamHasNewIDs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(accept)
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		for range 2 {
			s.createStream("ORDERS")
			s.createConsumer("billing", 1)
			s.publish("a")
			s.expectDeliveries("billing", 1)
			check(t, s.js.DeleteStream(t.Context(), "ORDERS"))
		}
		if got := r.await(2); got[0].id() == got[1].id() || got[1].Header.Get("Nats-Sequence") != "1" {
			t.Errorf("got %v and %v", got[0].Header, got[1].Header)
		}
	})
}

func TestPartsOfASplitMessageArriveInOrderWithTheirOwnIDs(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var hasFailed atomic.Bool
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			if got.body == "b" && !hasFailed.Swap(true) {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		config := endpoints(r.endpoint("billing", "concurrency: 1"))
		s := startSite(t, 1, config)
		s.last().Stop()
		drivers := testcluster.Drivers()
		drivers.Transform = append(drivers.Transform, splitter{})
		s.last().Drivers = &drivers
		s.last().Settings.Config += `
			transforms: [{ name: words, driver: splitter, on: consumer, subjects: "orders.>" }]`
		s.last().Start()
		s.connect()
		metadata := map[string]string{"trellis.transform": "words"}
		s.create(jetstream.ConsumerConfig{Durable: "billing", Metadata: metadata})
		s.publish("a b c")
		s.expectDeliveries("billing", 2)
		var bodies []string
		words := make(map[string]string) // by ID
		for _, got := range r.all() {
			bodies = append(bodies, got.body)
			words[got.id()] += got.body
		}
		if strings.Join(bodies, "") != "ababc" || len(words) != 3 || words[r.all()[1].id()] != "bb" {
			t.Errorf("got %q with the IDs %q", bodies, words)
		}
	})
}

func TestHeaderNamesKeepTheirSpelling(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t)
		listener, err := vnet.Current().Host("receiver").Listen(t.Context(), "tcp", r.address)
		check(t, err)
		defer listener.Close()
		s := startSite(t, 1, endpoints(r.endpoint("billing",
			`headers { X-API-KEY: a, content-type: b, user-agent: c, idempotency-key: d }`)))
		s.createConsumer("billing", 1)
		_, err = s.js.PublishMsg(t.Context(), &nats.Msg{Subject: "orders.a", Header: nats.Header{"traceID": {"e"}}})
		check(t, err)
		conn, err := listener.Accept()
		check(t, err)
		defer conn.Close()
		var names []string
		for lines := bufio.NewScanner(conn); lines.Scan() && lines.Text() != ""; {
			if name, _, isHeader := strings.Cut(lines.Text(), ": "); isHeader {
				names = append(names, name)
			}
		}
		slices.Sort(names)
		const want = "Content-Length Host Nats-Header-traceID Nats-Sequence Nats-Subject X-API-KEY content-type " +
			"idempotency-key user-agent webhook-id webhook-signature webhook-timestamp"
		if got := strings.Join(names, " "); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
