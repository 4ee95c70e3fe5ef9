//go:build simulation

package simulation

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"
)

var _ = register(&features, feature{
	name: "webhook", share: 0.2, start: startWebhooks, config: configureWebhooks,
	covers: []string{"module webhooks", "module declare", "source plugins/declare/client.go"},
})

const webhookSecret = "the secret of the simulation's receiver"

// configureWebhooks declares the stream and the consumer, so that the servers create them again after a loss.
func configureWebhooks(w *world, c *configuration) {
	c.modules = append(c.modules,
		fmt.Sprintf(`declare { streams: [{ name: HOOKED, account: APP, subjects: "HOOKED.*", num_replicas: %d,
  duplicate_window: "100h", consumers: [{ name: hook, ack_wait: "3s" }] }] }`, w.safeReplicas()),
		fmt.Sprintf(`webhooks { endpoints: [{ name: hook, account: APP, stream: HOOKED, consumer: hook, timeout: "2s",
  url: "http://receiver:80/", allow_plaintext: true, retry: ["1s"], secrets: ["whsec_%s"] }] }`,
			base64.StdEncoding.EncodeToString([]byte(webhookSecret))))
}

// receiver must get every acknowledged message of its stream, signed, and under one ID. It is slow and often fails.
type receiver struct {
	*stream
	dice     dice
	ids      sync.Map // the webhook's ID, by that of the message
	accepted sync.Map // the IDs of messages
}

func startWebhooks(w *world, d dice) {
	config := listening("HOOKED")
	config.Replicas = w.safeReplicas()
	r := &receiver{stream: w.newStream(config), dice: d}
	listener, err := w.network.Host("receiver").Listen(context.Background(), "tcp", "receiver:80")
	must(err)
	go func() { must((&http.Server{Handler: r, ReadHeaderTimeout: time.Minute}).Serve(listener)) }()
	w.await("the declared consumer", func() error { return w.request("CONSUMER.INFO.HOOKED.hook", "", new(any)) })
	r.startPublisher(d)
	w.finally("the receiver to get its messages", r.unlessForfeited(func() error {
		for _, m := range r.owed() {
			if _, found := r.accepted.Load(m.ID); !found {
				return fmt.Errorf("it lacks %s", m.ID)
			}
		}
		return nil
	}))
}

func (r *receiver) ServeHTTP(response http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		return // the server has failed
	}
	m := r.check(request.Header, body)
	r.dice.sleep(time.Millisecond, 3*poll)
	if !r.w.stopping.Load() && r.dice.chance(0.2) {
		response.WriteHeader(pick(r.dice, http.StatusInternalServerError, http.StatusServiceUnavailable))
		return
	}
	r.accepted.Store(m.ID, true)
}

func (r *receiver) check(header http.Header, body []byte) message {
	sequence, err := strconv.ParseUint(header.Get("Nats-Sequence"), 10, 64)
	must(err)
	m, id := r.received(sequence, header.Get("Nats-Subject"), body), header.Get("webhook-id")
	signature := hmac.New(sha256.New, []byte(webhookSecret))
	fmt.Fprintf(signature, "%s.%s.%s", id, header.Get("webhook-timestamp"), body)
	if header.Get("webhook-signature") != "v1,"+base64.StdEncoding.EncodeToString(signature.Sum(nil)) {
		r.w.violate(changed, "the webhook for %s has a wrong signature", m.ID)
	}
	if first, _ := r.ids.LoadOrStore(m.ID, id); first != id && !r.w.lostMajority.Load() {
		r.w.violate(duplicated, "the webhook for %s has had the IDs %s and %s", m.ID, first, id)
	}
	return m
}
