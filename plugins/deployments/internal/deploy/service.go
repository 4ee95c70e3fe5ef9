package deploy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/rollout"
	"github.com/trellismq/trellis/sdk/option"
)

const (
	// progressInterval is how often a request in progress is reported, and its connection checked.
	progressInterval = time.Second
	// maxRequests limits the requests of one account that a server works on.
	maxRequests = 32
)

// Options describe a [Service].
type Options struct {
	Broker *broker.Broker
	Policy func() *Policy
	// Manager returns an error if the server cannot hold deployments.
	Manager func() (*rollout.Manager, error)
	Log     *slog.Logger
	// SettingsOf returns the table of a version's config, or nil if that is unknown.
	SettingsOf func(*api.Version) *option.Table
	// Warnings returns the warnings about the installed transform with a record's key.
	Warnings func(key string) []string
	// CheckAccount returns an error for a name that no account can have.
	CheckAccount func(name string) error
	// Observe serves a user's request for the status, the log lines, the samples or the quarantine of transforms.
	Observe func(ctx context.Context, verb string, user broker.Grant, body []byte) (any, error)
}

// Service serves the deployment requests of this server's clients, in every account.
type Service struct {
	Options
	service *broker.Service
	uploads uploads

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu       sync.Mutex     // also orders additions to running with the end of ctx
	requests map[string]int // in progress, by account
}

// requester is the client that sent a request.
type requester struct {
	broker.Grant
	connection uint64
	reply      string
	system     bool // it is in the system account
}

// Start serves requests until Close is called.
func Start(o Options) (*Service, error) {
	s := &Service{Options: o, requests: make(map[string]int)}
	s.uploads.connected = s.connected
	s.ctx, s.cancel = context.WithCancel(context.Background())
	var err error
	s.service, err = o.Broker.NewService(broker.ServiceOptions{
		Name: "deployments", Handle: s.handle,
		ReachesServices: func(subject []byte) bool { return bytes.HasPrefix(subject, []byte(api.EventPrefix)) },
	})
	if err != nil {
		s.cancel()
		return nil, err
	}
	contract.ServiceOf(s.service).SendForOthers()
	if err := s.service.SubscribeEverywhere(0, api.Prefix+">"); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Close cancels the requests in progress, and waits for them.
func (s *Service) Close() {
	s.mu.Lock()
	s.cancel()
	s.mu.Unlock()
	s.running.Wait()
	s.service.Close()
}

func (s *Service) connected(id uint64) bool {
	_, found := s.Broker.Client(id)
	return found
}

// handle serves only what a client of this server has published in its own account.
func (s *Service) handle(m *broker.Message) {
	client, found := s.Broker.Client(m.Connection)
	if !found || len(m.Reply) == 0 || bytes.HasPrefix(m.Reply, []byte("$SYS.")) {
		return
	}
	grant, ok := client.Grant()
	if !ok || grant.Account != m.Account {
		return
	}
	from := &requester{Grant: grant, connection: m.Connection, reply: string(m.Reply)}
	from.system = grant.Account == s.Broker.SystemAccount()
	subject := string(m.Subject)
	if !from.system {
		if err := s.Policy().checkTenant(grant.Account); err != nil {
			s.respond(from, api.Response{}, err)
			return
		}
	}
	if strings.HasPrefix(subject, api.UploadPrefix) {
		s.respond(from, api.Response{}, s.receive(from, subject, m.Body()))
		return
	}
	q := &request{requester: from, subject: subject, body: bytes.Clone(m.Body())}
	if q.deploys() {
		q.module = s.uploads.take(from.connection)
	}
	if err := s.begin(q); err != nil {
		s.respond(from, api.Response{}, err)
	}
}

func (s *Service) receive(from *requester, subject string, chunk []byte) error {
	if _, err := s.Manager(); err != nil {
		return err
	}
	size, offset, err := parseUpload(subject)
	if err != nil {
		return err
	}
	if err := s.Policy().checkSize(size); err != nil {
		return err
	}
	return s.uploads.add(from, size, offset, chunk)
}

// begin serves a request on its own goroutine.
func (s *Service) begin(q *request) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.ctx.Err() != nil:
		return &api.Error{Code: api.Unavailable, Description: "the server is shutting down"}
	case s.requests[q.Account] >= maxRequests:
		return &api.Error{Code: api.Conflict, Description: "too many requests of the account are in progress"}
	}
	s.requests[q.Account]++
	s.running.Go(func() {
		if verb, ok := observeVerb(q.subject); ok {
			s.serveObserve(q, verb)
		} else {
			s.serve(q)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.requests[q.Account]--
		if s.requests[q.Account] == 0 {
			delete(s.requests, q.Account)
		}
	})
	return nil
}

// serve reports a request's progress until it is answered. It cancels the request if the client disconnects.
func (s *Service) serve(q *request) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	statuses, done := make(chan string), make(chan struct{})
	q.progress = func(status string) { statuses <- status }
	var response api.Response
	var err error
	go func() {
		defer close(done)
		response, err = s.answer(ctx, q)
	}()
	ticker := time.NewTicker(progressInterval)
	defer ticker.Stop()
	for status := "waiting for the cluster"; ; {
		select {
		case <-done:
			s.respond(q.requester, response, err)
			return
		case status = <-statuses:
		case <-ticker.C:
		}
		if !s.connected(q.connection) {
			cancel()
		}
		s.respond(q.requester, api.Response{Pending: status}, nil)
	}
}

func (s *Service) respond(to *requester, response api.Response, err error) {
	if err != nil && !errors.As(err, &response.Error) {
		response.Error = &api.Error{Code: api.Invalid, Description: err.Error()}
	}
	s.hideSecrets(&response)
	s.answerWith(to, &response)
}

// answerWith sends a response to the requester alone. It may hold a script's settings, or samples of messages, and
// other users of the account may subscribe to every inbox.
func (s *Service) answerWith(to *requester, document any) {
	client, found := s.Broker.Client(to.connection)
	if !found {
		return
	}
	body, err := json.Marshal(document)
	if err == nil {
		err = contract.ServiceOf(s.service).PublishTo(client, to.Account, to.reply, body)
	}
	s.logUnsent(to.Account, to.reply, err)
}

// Announce publishes an event in the system account and in the owner's, without the config, which may hold secrets.
func (s *Service) Announce(e *api.Event) {
	event := *e
	event.Version = withoutConfig(e.Version)
	event.Previous = withoutConfig(e.Previous)
	for _, account := range []string{s.Broker.SystemAccount(), e.Owner} {
		if account != "" {
			s.publish(account, api.EventSubject(e.Action, e.Name), &event)
		}
	}
}

func withoutConfig(v *api.Version) *api.Version {
	if v == nil {
		return nil
	}
	bare := *withoutDigests(v)
	bare.Options, _ = mergeMembers(v.Options, api.Options{configKey: nil}, false) // the key is valid
	return &bare
}

func (s *Service) publish(account, subject string, document any) {
	body, err := json.Marshal(document)
	if err == nil {
		err = s.service.Publish(account, subject, "", nil, body)
	}
	s.logUnsent(account, subject, err)
}

// logUnsent logs the error of a send, which may be nil.
func (s *Service) logUnsent(account, subject string, err error) {
	// The account of a departed owner is usually not live.
	if err != nil && !errors.Is(err, broker.ErrClosed) && !errors.Is(err, broker.ErrNoAccount) {
		s.Log.Warn("A message about a deployment was not sent", "account", account, "subject", subject, "error", err)
	}
}
