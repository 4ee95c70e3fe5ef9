package accountserver

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/clientfiles"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/sdk/auth"
)

const (
	name = "trellis account-server"

	updates     = "$SYS.ACCOUNT.*.CLAIMS.UPDATE"
	activations = "$SYS.ACCOUNT.*.CLAIMS.ACTIVATE.*"
	lookups     = "$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP"
	packs       = "$SYS.REQ.CLAIMS.PACK"
	responders  = "responder"
)

// brokers is the connection on which changes are published, as a user of the brokers' system account.
type brokers struct {
	*Server
	nc       *nats.Conn
	identity identity
	seq      atomic.Uint64
}

// identity describes the account server in responses.
type identity struct {
	Name    string    `json:"name"`
	Host    string    `json:"host"`
	Version string    `json:"ver"`
	Seq     uint64    `json:"seq"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
}

// connect starts connecting, and retries in the background until a broker accepts.
func (s *Server) connect(ctx context.Context) error {
	o := s.options.NATS
	options := []nats.Option{
		nats.Name(name), nats.NoEcho(), nats.RetryOnFailedConnect(true), nats.IgnoreAuthErrorAbort(),
		nats.MaxReconnects(int(o.MaxReconnects)), nats.ReconnectWait(o.ReconnectWait), nats.Timeout(o.ConnectTimeout),
		nats.ConnectHandler(func(nc *nats.Conn) {
			s.publishAll(nc)
			s.log.Noticef("Connected to NATS at %s", redact.URL(nc.ConnectedUrl()))
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			s.publishAll(nc)
			s.log.Noticef("Reconnected to NATS at %s", redact.URL(nc.ConnectedUrl()))
		}),
		nats.ReconnectErrHandler(s.connectErrorLogger()),
		nats.DisconnectErrHandler(func(_ *nats.Conn, err error) {
			if err != nil {
				s.log.Warnf("Disconnected from NATS: %v", err)
			}
		}),
		nats.ErrorHandler(func(_ *nats.Conn, _ *nats.Subscription, err error) { s.log.Warnf("NATS: %v", err) }),
		nats.ClosedHandler(func(*nats.Conn) {
			if ctx.Err() == nil {
				s.log.Errorf("Giving up connecting to NATS: changes will not be published")
			}
		}),
	}
	if o.UserCredentials != "" {
		options = append(options, clientfiles.Credentials(o.UserCredentials))
	}
	if t := o.TLS; t != nil {
		options = append(options, clientfiles.TLS(t.Cert, t.Key, t.Root))
	}
	b := &brokers{Server: s}
	if err := b.initIdentity(); err != nil {
		return err
	}
	var err error
	b.nc, err = nats.Connect(strings.Join(o.Servers, ","), options...)
	if err != nil {
		err = redact.Error(err)
		return fmt.Errorf("connecting to NATS: %w", err)
	}
	s.brokers.Store(b)
	if err := b.subscribe(); err != nil {
		return fmt.Errorf("connecting to NATS: %w", err)
	}
	if !s.store.readOnly {
		s.running.Go(func() { b.syncLoop(ctx, o.ReconnectWait) })
	}
	return nil
}

// connectErrorLogger returns a handler that logs connection errors, except for repeats.
func (s *Server) connectErrorLogger() nats.ConnErrHandler {
	last := ""
	return func(_ *nats.Conn, err error) {
		if text := err.Error(); text != last {
			last = text
			s.log.Warnf("Cannot connect to NATS, retrying: %v", err)
		}
	}
}

func (b *brokers) initIdentity() error {
	pair, err := nkeys.CreateServer()
	if err != nil {
		return err
	}
	id, err := pair.PublicKey()
	b.identity = identity{Name: name, Host: b.options.HTTP.Host, Version: broker.NATSVersion, ID: id}
	return err
}

func (b *brokers) subscribe() error {
	handlers := map[string]nats.MsgHandler{lookups: b.lookup}
	if !b.store.readOnly {
		handlers[updates], handlers[activations] = b.update, b.activate
	}
	for subject, handle := range handlers {
		if _, err := b.nc.Subscribe(subject, handle); err != nil {
			return err
		}
	}
	_, err := b.nc.QueueSubscribe(packs, responders, b.servePack)
	return err
}

func (b *brokers) close() {
	if b.nc.IsConnected() {
		if err := b.nc.FlushTimeout(shutdownTimeout); err != nil {
			b.log.Warnf("The last changes may not have reached NATS: %v", err)
		}
	}
	b.nc.Close()
}

// publishUpdate publishes the JWT of an account to brokers.
func (s *Server) publishUpdate(d *document) error {
	b := s.brokers.Load()
	if b == nil {
		return nil
	}
	return publish(b.nc, d)
}

func publish(nc *nats.Conn, d *document) error {
	return nc.Publish(strings.Replace(updates, "*", d.key, 1), []byte(d.text))
}

// probeTimeout limits the wait for the answer that no other resolver is connected.
const probeTimeout = 2 * time.Second

// publishAll publishes every JWT, since brokers with a URL resolver never ask again for an account, and a file may have
// changed while the server was stopped. It does nothing if another resolver is connected: that one syncs by itself, and
// in nats-server it would let a published JWT replace a newer one.
func (s *Server) publishAll(nc *nats.Conn) {
	accounts := s.store.list()
	if len(accounts) == 0 {
		return
	}
	_, err := nc.Request(strings.Replace(lookups, "*", accounts[0].key, 1), nil, probeTimeout)
	if !errors.Is(err, nats.ErrNoResponders) {
		return
	}
	err = s.store.visit(func(d *document) error {
		if d.expired(time.Now()) {
			return nil
		}
		return publish(nc, d)
	})
	if err == nil {
		err = nc.Flush()
	}
	if err != nil {
		s.log.Warnf("Changes from before the connection may not have reached NATS: %v", err)
	}
}

// publishActivation publishes an activation token to brokers.
func (s *Server) publishActivation(claims *jwt.ActivationClaims, hash, text string) error {
	b := s.brokers.Load()
	if b == nil {
		return nil
	}
	return b.nc.Publish(fmt.Sprintf("$SYS.ACCOUNT.%s.CLAIMS.ACTIVATE.%s", exporterOf(claims), hash), []byte(text))
}

var errNoNATS = errors.New("no NATS server is configured")

// requestSignature returns the response of the signing service.
func (s *Server) requestSignature(ctx context.Context, text string) (string, error) {
	b := s.brokers.Load()
	if b == nil {
		return "", errNoNATS
	}
	ctx, cancel := context.WithTimeout(ctx, s.options.Signing.Timeout)
	defer cancel()
	m, err := b.nc.RequestWithContext(ctx, s.options.Signing.Subject, []byte(text))
	if err != nil {
		return "", err
	}
	return string(m.Data), nil
}

// lookup responds to a broker's lookup if the account is known.
func (b *brokers) lookup(m *nats.Msg) {
	if d := b.store.load(accountIn(m.Subject)); d != nil {
		b.respond(m, []byte(d.text))
	}
}

// accountIn returns the account in a system subject.
func accountIn(subject string) string {
	_, rest, _ := strings.Cut(subject, ".ACCOUNT.")
	key, _, _ := strings.Cut(rest, ".")
	return key
}

// update stores a JWT that another client published.
func (b *brokers) update(m *nats.Msg) {
	key := accountIn(m.Subject)
	d, err := readDocument(string(m.Data), b.operatorKeys())
	switch {
	case err != nil:
	case d.key != key:
		err = errWrongAccount
	case !b.trusted(d.issuer):
		err = fmt.Errorf("the issuer %s is not trusted", d.issuer)
	default:
		err = b.store.save(d)
	}
	if err != nil {
		b.log.Warnf("refused the JWT of account %s: %v", key, err)
	}
	if m.Reply != "" {
		b.respondToUpdate(m, key, err)
	}
}

// respondToUpdate sends the result of an update in the resolvers' format.
func (b *brokers) respondToUpdate(m *nats.Msg, key string, failure error) {
	type result struct {
		Account     string `json:"account"`
		Code        int    `json:"code"`
		Message     string `json:"message,omitempty"`
		Description string `json:"description,omitempty"`
	}
	document := struct {
		Server identity `json:"server"`
		Data   *result  `json:"data,omitempty"`
		Error  *result  `json:"error,omitempty"`
	}{Server: b.identity}
	document.Server.Seq, document.Server.Time = b.seq.Add(1), time.Now().UTC()
	if failure == nil {
		document.Data = &result{Account: key, Code: 200, Message: "Updated jwt"}
	} else {
		document.Error = &result{
			Account: key, Code: 500, Description: "jwt update resulted in error - " + failure.Error(),
		}
	}
	text, err := json.Marshal(document)
	if err != nil {
		b.log.Errorf("responding to %s: %v", m.Subject, err)
		return
	}
	b.respond(m, text)
}

func (b *brokers) respond(m *nats.Msg, text []byte) {
	if err := m.Respond(text); err != nil {
		b.log.Warnf("responding to %s: %v", m.Subject, err)
	}
}

// activate stores an activation token that another client published.
func (b *brokers) activate(m *nats.Msg) {
	_, hash, err := b.admitActivation(string(m.Data))
	if err == nil {
		err = writeFile(b.store.file(hash), string(m.Data))
	}
	if err != nil {
		b.log.Warnf("refused an activation on %s: %v", m.Subject, err)
	}
}

// servePack sends all JWTs to a resolver whose hash differs. An expired JWT ends an earlier one that the resolver may
// have. A tool such as nsc sends no hash, and gets only the unexpired JWTs. An empty message ends the response.
func (b *brokers) servePack(m *nats.Msg) {
	isResolver := len(m.Data) == sha256.Size
	if !isResolver || b.store.hash() != [sha256.Size]byte(m.Data) {
		now := time.Now()
		for _, d := range b.store.list() {
			if isResolver || !d.expired(now) {
				b.respond(m, []byte(packLine(d)))
			}
		}
	}
	b.respond(m, nil)
}

// syncLoop periodically requests the JWTs of other resolvers.
func (b *brokers) syncLoop(ctx context.Context, every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if b.nc.IsConnected() {
				b.requestPack(ctx, every)
			}
		}
	}
}

// requestPack requests the JWTs of one resolver and merges them.
func (b *brokers) requestPack(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	inbox := b.nc.NewInbox()
	sub, err := b.nc.SubscribeSync(inbox)
	if err != nil {
		return // the connection is closed; the next interval retries
	}
	defer sub.Unsubscribe()
	hash := b.store.hash()
	if err := b.nc.PublishRequest(packs, inbox, hash[:]); err != nil {
		return
	}
	for {
		m, err := sub.NextMsgWithContext(ctx)
		if err != nil || len(m.Data) == 0 {
			return
		}
		b.mergeLine(string(m.Data))
	}
}

// mergeLine stores the JWT in a line of a pack if it is newer than the stored one, and publishes the change.
func (s *Server) mergeLine(line string) {
	key, text, _ := strings.Cut(line, "|")
	if strings.HasPrefix(key, auth.DeletionPrefix) { // the account server executes no deletions
		return
	}
	var isNew bool
	before := s.store.load(key)
	d, err := readDocument(text, s.operatorKeys())
	switch {
	case err != nil:
	case d.key != key:
		err = errWrongAccount
	case !s.trusted(d.issuer):
		err = fmt.Errorf("the issuer %s is not trusted", d.issuer)
	default:
		isNew, err = s.store.merge(d)
	}
	if err != nil {
		s.log.Warnf("refused the JWT of account %.120q in a pack: %v", key, err)
	}
	if !isNew || before == nil { // no broker can have fetched an earlier JWT
		return
	}
	if err := s.publishUpdate(d); err != nil {
		s.log.Errorf("account %s: %v", key, err)
	}
}
