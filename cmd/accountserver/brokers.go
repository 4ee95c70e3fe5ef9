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
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/clientfiles"
)

const (
	name = "trellis account-server"

	updates     = "$SYS.ACCOUNT.*.CLAIMS.UPDATE"
	activations = "$SYS.ACCOUNT.*.CLAIMS.ACTIVATE.*"
	lookups     = "$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP"
	packs       = "$SYS.REQ.CLAIMS.PACK"
	responders  = "responder"
)

// brokers is the connection to those that are told of changes, as a user of their
// system account.
type brokers struct {
	*Server
	nc       *nats.Conn
	identity identity
	seq      atomic.Uint64
}

// identity is what the account server says of itself in answers.
type identity struct {
	Name    string    `json:"name"`
	Host    string    `json:"host"`
	Version string    `json:"ver"`
	Seq     uint64    `json:"seq"`
	ID      string    `json:"id"`
	Time    time.Time `json:"time"`
}

// connect begins to connect, and goes on trying until a broker lets it in.
func (s *Server) connect(ctx context.Context) error {
	o := s.options.NATS
	options := []nats.Option{
		nats.Name(name), nats.NoEcho(), nats.RetryOnFailedConnect(true), nats.IgnoreAuthErrorAbort(),
		nats.MaxReconnects(int(o.MaxReconnects)), nats.ReconnectWait(o.ReconnectWait), nats.Timeout(o.ConnectTimeout),
		nats.ConnectHandler(func(nc *nats.Conn) {
			s.log.Noticef("Connected to NATS at %s", redact.URL(nc.ConnectedUrl()))
		}),
		nats.ReconnectHandler(func(nc *nats.Conn) {
			s.log.Noticef("Reconnected to NATS at %s", redact.URL(nc.ConnectedUrl()))
		}),
		nats.ReconnectErrHandler(s.unreachable()),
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
	if err := b.introduce(); err != nil {
		return err
	}
	var err error
	if b.nc, err = nats.Connect(strings.Join(o.Servers, ","), options...); err != nil {
		err = redact.Error(err)
		return fmt.Errorf("connecting to NATS: %w", err)
	}
	s.brokers.Store(b)
	if err := b.subscribe(); err != nil {
		return fmt.Errorf("connecting to NATS: %w", err)
	}
	if !s.store.readOnly {
		s.running.Go(func() { b.compare(ctx, o.ReconnectWait) })
	}
	return nil
}

// unreachable logs why there is no connection, once per reason.
func (s *Server) unreachable() nats.ConnErrHandler {
	last := ""
	return func(_ *nats.Conn, err error) {
		if text := err.Error(); text != last {
			last = text
			s.log.Warnf("Cannot connect to NATS, retrying: %v", err)
		}
	}
}

func (b *brokers) introduce() error {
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
	_, err := b.nc.QueueSubscribe(packs, responders, b.give)
	return err
}

func (b *brokers) close() {
	if b.nc.IsConnected() {
		if err := b.nc.FlushTimeout(goodbye); err != nil {
			b.log.Warnf("The last changes may not have reached NATS: %v", err)
		}
	}
	b.nc.Close()
}

// tell publishes the JWT of an account to brokers.
func (s *Server) tell(d *document) error {
	b := s.brokers.Load()
	if b == nil {
		return nil
	}
	return b.nc.Publish(strings.Replace(updates, "*", d.key, 1), []byte(d.text))
}

// tellActivation publishes an activation token to brokers.
func (s *Server) tellActivation(claims *jwt.ActivationClaims, hash, text string) error {
	b := s.brokers.Load()
	if b == nil {
		return nil
	}
	return b.nc.Publish(fmt.Sprintf("$SYS.ACCOUNT.%s.CLAIMS.ACTIVATE.%s", exporterOf(claims), hash), []byte(text))
}

var errNoNATS = errors.New("no NATS server is configured")

// askSigner returns what the signing service answers.
func (s *Server) askSigner(ctx context.Context, text string) (string, error) {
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

// lookup answers a broker that looks for an account, if it is known.
func (b *brokers) lookup(m *nats.Msg) {
	if d := b.store.load(accountIn(m.Subject)); d != nil {
		b.respond(m, []byte(d.text))
	}
}

// accountIn returns the account that a subject of system services names.
func accountIn(subject string) string {
	_, rest, _ := strings.Cut(subject, ".ACCOUNT.")
	key, _, _ := strings.Cut(rest, ".")
	return key
}

// update takes over a JWT that somebody else published.
func (b *brokers) update(m *nats.Msg) {
	key := accountIn(m.Subject)
	d, err := readDocument(string(m.Data))
	switch {
	case err != nil:
	case d.key != key:
		err = errOther
	case !b.trusted(d.issuer):
		err = fmt.Errorf("the issuer %s is not trusted", d.issuer)
	default:
		err = b.store.save(d)
	}
	if err != nil {
		b.log.Warnf("refused the JWT of account %s: %v", key, err)
	}
	if m.Reply != "" {
		b.answer(m, key, err)
	}
}

// answer tells the result of an update, as resolvers do.
func (b *brokers) answer(m *nats.Msg, key string, failure error) {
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
		document.Error = &result{Account: key, Code: 500, Description: "jwt update resulted in error - " + failure.Error()}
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

// activate takes over an activation token that somebody else published.
func (b *brokers) activate(m *nats.Msg) {
	_, hash, err := b.admitActivation(string(m.Data))
	if err == nil {
		err = writeFile(b.store.file(hash), string(m.Data))
	}
	if err != nil {
		b.log.Warnf("refused an activation on %s: %v", m.Subject, err)
	}
}

// give sends all JWTs to a resolver that has others.
func (b *brokers) give(m *nats.Msg) {
	if hash := b.store.hash(); len(m.Data) != sha256.Size || hash != [sha256.Size]byte(m.Data) {
		now := time.Now()
		for _, d := range b.store.list() {
			if !d.ended(now) {
				b.respond(m, []byte(packed(d)))
			}
		}
	}
	b.respond(m, nil)
}

// compare asks other resolvers for what they have, again and again.
func (b *brokers) compare(ctx context.Context, every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			if b.nc.IsConnected() {
				b.ask(ctx, every)
			}
		}
	}
}

// ask merges what one resolver answers.
func (b *brokers) ask(ctx context.Context, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	inbox := b.nc.NewInbox()
	sub, err := b.nc.SubscribeSync(inbox)
	if err != nil {
		return // the connection is gone; there is a next time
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

// mergeLine takes over a line of a pack, if it is newer than what is known.
func (s *Server) mergeLine(line string) {
	key, text, _ := strings.Cut(line, "|")
	d, err := readDocument(text)
	switch {
	case err != nil:
	case d.key != key:
		err = errOther
	case !s.trusted(d.issuer):
		err = fmt.Errorf("the issuer %s is not trusted", d.issuer)
	default:
		_, err = s.store.merge(d)
	}
	if err != nil {
		s.log.Warnf("refused the JWT of account %.56q in a pack: %v", key, err)
	}
}
