package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	webhookConsumer    = "hook"
	webhookSecret      = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz"
	webhookConcurrency = 8
	webhookRelayName   = "webhookrelay"
	// webhookRequests is how many requests a measurement lasts, whatever the backlog.
	webhookRequests = 50_000
)

func webhookScenarios() []scenario {
	return []scenario{
		webhookScenario("webhook, backlog of 100,000", 100_000, webhookRequests),
		webhookScenario("webhook, backlog of 1,000,000", 1_000_000, webhookRequests),
	}
}

// webhookScenario posts the start of a backlog. Its memory is what the endpoint, or the relay, has added by then.
func webhookScenario(name string, backlog int, requests int64) scenario {
	run := func(ctx context.Context, d *deployment) (sample, error) {
		if err := prepareBacklog(ctx, d.servers[0], backlog); err != nil {
			return noSample(), err
		}
		residentBefore, privateBefore, err := d.residentMemory()
		if err != nil {
			return noSample(), err
		}
		receiver := new(webhookReceiver)
		web := httptest.NewServer(receiver)
		defer web.Close()
		if err := startWebhook(ctx, d, web.URL); err != nil {
			return noSample(), err
		}
		from, err := receiver.readAt(ctx, d, requests/10)
		if err != nil {
			return noSample(), err
		}
		to, err := receiver.readAt(ctx, d, from.messages+requests)
		resident, private, errMemory := d.residentMemory()
		got := between(from, to)
		got.resident, got.private = resident-residentBefore, private-privateBefore
		return got, errors.Join(err, errMemory)
	}
	return scenario{name: name, counts: "request", rawOnly: true, streams: durable, instead: run}
}

// fillAndRestart ends with a restart, so that the memory of the filling is gone.
func fillAndRestart(ctx context.Context, s *server, backlog int) error {
	l := &load{addr: s.addr}
	if err := l.makeStream(jetstream.StreamConfig{}); err != nil {
		return err
	}
	if err := l.fill(publication{subjects: []string{streamSubject}, size: httpPayloadSize}, backlog); err != nil {
		return err
	}
	s.end(syscall.SIGTERM)
	return s.launch(ctx)
}

func prepareBacklog(ctx context.Context, s *server, backlog int) error {
	if err := fillAndRestart(ctx, s, backlog); err != nil {
		return err
	}
	l := &load{addr: s.addr}
	return l.prepare(func(ctx context.Context, js jetstream.JetStream) error {
		_, err := js.CreateConsumer(ctx, streamName, jetstream.ConsumerConfig{Durable: webhookConsumer})
		return err
	})
}

// startWebhook adds an endpoint to Trellis by a reload. For nats-server it makes a relay one of the deployment's
// servers, so that its CPU time and memory count.
func startWebhook(ctx context.Context, d *deployment, url string) error {
	s := d.servers[0]
	if s.name == trellisName {
		return addEndpoint(s, url)
	}
	binary := filepath.Join(d.dir, webhookRelayName)
	if _, err := goTool(ctx, ".", "build", "-o", binary, "./"+webhookRelayName); err != nil {
		return err
	}
	login := fmt.Sprintf("nats://%s:%s@%v", streamUser, benchPassword, s.addr.AddrPort)
	relay := &server{
		name: webhookRelayName, log: fmt.Sprintf("%s-%d.log", binary, s.addr.Port()),
		argv: []string{binary, login, streamName, webhookConsumer, url, webhookSecret, fmt.Sprint(webhookConcurrency)},
	}
	if err := relay.spawn(ctx); err != nil {
		return err
	}
	d.servers = append(d.servers, relay)
	return nil
}

func addEndpoint(s *server, url string) error {
	account := "STREAMS"
	if s.addr.open {
		account = "$G"
	}
	config, err := os.OpenFile(s.argv[len(s.argv)-1], os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(config, `modules { webhooks { endpoints: [
		{ name: hook, account: %q, stream: %s, consumer: %s, url: %q, secrets: %q, concurrency: %d } ] } }`,
		account, streamName, webhookConsumer, url, webhookSecret, webhookConcurrency)
	return errors.Join(err, config.Close(), syscall.Kill(s.pid, syscall.SIGHUP))
}

// A webhookReceiver accepts every request, and counts those with a signature.
type webhookReceiver struct{ requests atomic.Int64 }

func (r *webhookReceiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	size, _ := io.Copy(io.Discard, request.Body)
	if size == httpPayloadSize && request.Header.Get("Webhook-Signature") != "" {
		r.requests.Add(1)
	}
	w.WriteHeader(http.StatusNoContent)
}

// readAt takes a reading once so many requests have arrived.
func (r *webhookReceiver) readAt(ctx context.Context, d *deployment, requests int64) (reading, error) {
	for r.requests.Load() < requests {
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return reading{}, fmt.Errorf("%d of %d requests have arrived: %w", r.requests.Load(), requests, err)
		}
	}
	got, err := read(new(load), d)
	got.messages = r.requests.Load()
	return got, err
}
