//go:build integration

package sessions

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// The webhook's consumers and secrets, before and after their changes.
const (
	firstHook, secondHook = "hook", "hook2"

	oldSecret = "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
	newSecret = "whsec_YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4eXphYmNkZWY="
)

// receiver is that of the webhook. It refuses requests that do not match the current setup.
type receiver struct {
	addr, secureAddr string
	setup            atomic.Pointer[setup]
	down             atomic.Bool
	accepted         sync.Map // has the first word of each body
	refusal          atomic.Pointer[error]
}

func (s *site) startReceiver() {
	r := &receiver{addr: freeport.Addr(s.t), secureAddr: freeport.Addr(s.t)}
	r.setup.Store(new(s.setup))
	r.refusal.Store(new(error))
	listen := func(addr string) net.Listener {
		listener, err := vnet.Current().Host("receiver").Listen(s.t.Context(), "tcp", addr)
		s.must(err)
		return listener
	}
	secure := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		trust := s.certificates(*r.setup.Load())
		return &tls.Config{
			Certificates: []tls.Certificate{trust.pair.Certificate},
			ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: trust.Pool(),
		}, nil
	}}
	server := &http.Server{Handler: r}
	go server.Serve(listen(r.addr))
	go server.Serve(tls.NewListener(listen(r.secureAddr), secure))
	s.t.Cleanup(func() { server.Close() })
	s.receiver = r
}

// createHookConsumer creates the consumer that the current setup names.
func (s *site) createHookConsumer() {
	name := choose(s.setup, hookConsumer, firstHook, secondHook)
	const request = `{"stream_name":"EVENTS",
		"config":{"durable_name":%q,"ack_policy":"explicit","deliver_policy":"new"}}`
	s.mustCall("CONSUMER.CREATE.EVENTS."+name, json.RawMessage(fmt.Sprintf(request, name)), nil)
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err == nil {
		err = r.check(request, body)
	}
	if err != nil {
		r.refusal.Store(&err)
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	name, _, _ := strings.Cut(string(body), " ")
	r.accepted.Store(name, true)
}

func (r *receiver) check(request *http.Request, body []byte) error {
	u := *r.setup.Load()
	switch {
	case r.down.Load():
		return errors.New("the receiver is down")
	case u.changed[hookTLS] != (request.TLS != nil):
		return errors.New("the request has the wrong URL")
	case u.changed[hookHeader] != (request.Header.Get("X-Site") != ""):
		return errors.New("the request has the wrong headers")
	}
	verifier, err := standardwebhooks.NewWebhook(choose(u, hookSecret, oldSecret, newSecret))
	if err != nil {
		return err
	}
	return verifier.Verify(body, request.Header)
}

func (r *receiver) has(name string) bool {
	_, found := r.accepted.Load(name)
	return found
}
