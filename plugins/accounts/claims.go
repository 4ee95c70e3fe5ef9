package accounts

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/sdk/auth"
)

// Role is a server's part in the claims protocol.
type Role uint8

// The roles, in increasing responsibility.
const (
	Reader Role = iota // accepts pushed documents for accounts in use
	Cache              // stores those in use, and fetches missing ones from other servers
	Full               // stores all documents, and serves them to other servers
)

// The subjects of the claims protocol.
const (
	updateSubject        = "$SYS.REQ.CLAIMS.UPDATE"
	updateAccountSubject = "$SYS.REQ.ACCOUNT.*.CLAIMS.UPDATE"
	updateLegacySubject  = "$SYS.ACCOUNT.*.CLAIMS.UPDATE"
	lookupSubject        = "$SYS.REQ.ACCOUNT.*.CLAIMS.LOOKUP"
	packSubject          = "$SYS.REQ.CLAIMS.PACK"
	packQueue            = "responder"
	listSubject          = "$SYS.REQ.CLAIMS.LIST"
	deleteSubject        = "$SYS.REQ.CLAIMS.DELETE"
)

// requestTimeout limits the work on one request.
const requestTimeout = 10 * time.Second

// ServeOptions configure the claims protocol.
type ServeOptions struct {
	Role   Role
	System string // name of the system account
	// Server returns the description of this server. It is called for each response.
	Server func() any
	// Interval is the time between syncs with other servers, for role Full; 0 means a minute.
	Interval time.Duration
	// Others returns the number of other servers that may store documents; nil means none.
	Others func() int
	// ExpectsOthers is set if the server is configured to connect to others.
	ExpectsOthers bool
	// Timeout limits a lookup at other servers; 0 means 1.9 s.
	Timeout time.Duration
}

// claims serves the requests of the claims protocol.
type claims struct {
	keeper  *Keeper
	ctx     context.Context // ends at close
	cancel  context.CancelFunc
	options ServeOptions
	service *broker.Service
	texts   texts
	peers   *peers      // nil for role Reader
	work    chan func() // slow work, in order of arrival
	// lookups do not wait behind updates: an update may itself wait for a lookup on a server that applies the same one.
	lookups chan func()
	// responder sends to the subjects that requesters choose. Unlike service, it can send no request.
	responder *broker.Service
}

// maxQueued is the length of the work queues. Further requests wait in the inbox.
const maxQueued = 256

// texts are the exact messages in the responses of a role.
type texts struct{ updated, skipped, failed, invalid string }

var textsByRole = [...]texts{
	Reader: {"jwt updated", "jwt update skipped", "jwt update resulted in error", "jwt update resulted in error"},
	Cache: {
		"jwt updated cache",
		"jwt update cache skipped",
		"jwt update cache resulted in error",
		"jwt update cache validation failed",
	},
	Full: {"jwt updated", "jwt update skipped", "jwt update resulted in error", "jwt validation failed"},
}

// Serve serves the requests of a role until the keeper is closed, or Serve is called again. Calls must not overlap.
func (k *Keeper) Serve(b *broker.Broker, o ServeOptions) error {
	if k.served != nil {
		k.served.close()
		k.served = nil
	}
	c := &claims{keeper: k, options: o, texts: textsByRole[o.Role], work: make(chan func(), maxQueued)}
	c.ctx, c.cancel = context.WithCancel(k.ctx)
	c.lookups = make(chan func(), maxQueued)
	if o.Role != Reader {
		c.peers = newPeers(c, b)
	}
	var err error
	// NoEcho keeps this server from receiving its own requests.
	c.service, err = b.NewService(broker.ServiceOptions{Name: "claims", NoEcho: true, Handle: c.handle})
	if err != nil {
		return err
	}
	c.responder, err = b.NewService(broker.ServiceOptions{Name: "claims responses"})
	if err != nil {
		return err
	}
	contract.ServiceOf(c.responder).SendForOthers()
	k.served = c
	go c.run(c.work)
	if o.Role == Full {
		go c.run(c.lookups)
	}
	for _, subject := range c.subjects() {
		if err := c.service.Subscribe(o.System, subject, ""); err != nil {
			return err
		}
	}
	if o.Role == Full {
		if err := c.service.Subscribe(o.System, packSubject, packQueue); err != nil {
			return err
		}
	}
	if c.peers == nil {
		return nil
	}
	return c.peers.join()
}

// close stops serving. Requests that still wait get no response.
func (c *claims) close() {
	c.cancel()
	if c.peers != nil {
		c.keeper.peers.Store(nil)
		c.peers.close()
	}
	c.service.Close()
	c.responder.Close()
}

func (c *claims) subjects() []string {
	subjects := []string{updateAccountSubject, updateLegacySubject}
	if c.options.Role != Reader {
		subjects = append(subjects, updateSubject, listSubject, deleteSubject)
	}
	if c.options.Role == Full {
		subjects = append(subjects, lookupSubject)
	}
	return subjects
}

// handle dispatches a message. It must not wait for another message.
func (c *claims) handle(m *broker.Message) {
	body := m.Payload[m.HeaderSize:]
	if c.peers != nil && c.peers.take(m, body) {
		return
	}
	subject, reply := string(m.Subject), string(m.Reply)
	body = bytes.Clone(body)
	queue := c.work
	if strings.HasSuffix(subject, ".LOOKUP") {
		queue = c.lookups
	}
	c.enqueue(queue, func() { c.request(subject, reply, body) })
}

// later queues work.
func (c *claims) later(work func()) { c.enqueue(c.work, work) }

func (c *claims) enqueue(queue chan<- func(), work func()) {
	select {
	case queue <- work:
	case <-c.ctx.Done():
	}
}

func (c *claims) run(queue <-chan func()) {
	for {
		select {
		case work := <-queue:
			work()
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *claims) request(subject, reply string, body []byte) {
	ctx, cancel := context.WithTimeout(c.keeper.ctx, requestTimeout)
	defer cancel()
	tokens := strings.Split(subject, ".")
	switch last := tokens[len(tokens)-1]; {
	case last == "LOOKUP":
		c.lookup(ctx, reply, tokens[3])
	case last == "PACK":
		c.pack(ctx, reply, body)
	case last == "LIST":
		c.list(ctx, reply)
	case last == "DELETE":
		c.delete(ctx, reply, body)
	case subject == updateSubject:
		c.update(ctx, reply, "", body)
	default: // [$SYS.REQ.]ACCOUNT.id.CLAIMS.UPDATE
		c.update(ctx, reply, tokens[len(tokens)-3], body)
	}
}

// respond publishes a response if there is a reply subject.
func (c *claims) respond(reply string, body []byte) {
	if reply == "" {
		return
	}
	if err := c.responder.Publish(c.options.System, reply, "", nil, body); err != nil {
		c.keeper.log.Debugf("Error responding to a claims request: %v", err)
	}
}

// outcome is the response to an update or a deletion.
type outcome struct {
	Server any      `json:"server"`
	Data   *success `json:"data,omitempty"`
	Error  *failure `json:"error,omitempty"`
}

type success struct {
	Account string `json:"account,omitempty"`
	Code    int    `json:"code"`
	Message string `json:"message"`
}

type failure struct {
	Account     string `json:"account,omitempty"`
	Code        int    `json:"code"`
	Description string `json:"description"`
}

// unknownAccount is the account in the response to an unreadable update.
const unknownAccount = "n/a"

func (c *claims) succeeded(reply, account, message string) {
	c.keeper.log.Debugf("%s - %s", message, account)
	c.answer(reply, outcome{Data: &success{Account: account, Code: 200, Message: message}})
}

func (c *claims) failed(reply, account, message string, err error) {
	c.keeper.log.Errorf("%s - %s - %v", message, account, err)
	c.answer(reply, outcome{
		Error: &failure{Account: account, Code: 500, Description: fmt.Sprintf("%s - %v", message, err)},
	})
}

func (c *claims) answer(reply string, o outcome) {
	o.Server = c.options.Server()
	c.respondJSON(reply, o)
}

func (c *claims) respondJSON(reply string, answer any) {
	body, err := json.Marshal(answer)
	if err != nil {
		c.keeper.log.Errorf("Error responding to a claims request: %v", err)
		return
	}
	c.respond(reply, body)
}

var errEmpty = errors.New("request body is empty")

// update saves a pushed document.
func (c *claims) update(ctx context.Context, reply, account string, document []byte) {
	if len(document) == 0 && c.options.Role == Reader {
		c.failed(reply, account, "jwt update error", errEmpty)
		return
	}
	var saved auth.Saved
	err := c.checkPushed(document)
	if err == nil {
		saved, err = c.keeper.save(ctx, account, document, auth.Pushed)
	}
	var fault *auth.DocumentError
	switch {
	case errors.As(err, &fault) && fault.Invalid:
		c.failed(reply, fault.Account, c.texts.invalid, err)
	case errors.As(err, &fault):
		c.failed(reply, cmp.Or(fault.Account, unknownAccount), c.texts.failed, err)
	case err != nil:
		c.failed(reply, saved.Account, c.texts.failed, err)
	case saved.Skipped:
		c.succeeded(reply, saved.Account, c.texts.skipped)
	default:
		c.succeeded(reply, saved.Account, c.texts.updated)
	}
}

// save stores a document and applies it.
func (k *Keeper) save(ctx context.Context, account string, document []byte, by auth.Origin) (auth.Saved, error) {
	saved, err := k.Save(ctx, account, document, by)
	isNeeded := err == nil && saved.Skipped && k.needs(saved.Account)
	if isNeeded { // the authenticator does not know that, and a cache stores every copy
		copied, err := k.Save(ctx, account, document, auth.Copied)
		if err != nil {
			return saved, err
		}
		saved.Skipped = !copied.Changed
	}
	if saved.Changed && strings.HasPrefix(saved.Account, auth.DeletionPrefix) {
		k.Refresh("") // the request may name any number of accounts
	} else if err == nil && (saved.Changed || isNeeded) {
		if err := k.refresh(ctx, saved.Account); err != nil {
			k.log.Errorf("Account [%s]: %v", saved.Account, err)
		}
	}
	return saved, err
}

// lookup responds with an account's document, or with an empty message if there is none.
func (c *claims) lookup(ctx context.Context, reply, account string) {
	document, err := c.keeper.Document(ctx, account)
	if err != nil {
		c.keeper.log.Debugf("Error looking up account %s: %v", account, err)
	}
	c.respond(reply, document)
}

// pack sends all documents to another server, unless its hash is the same.
func (c *claims) pack(ctx context.Context, reply string, theirs []byte) {
	kept, err := c.keeper.List(ctx)
	if err != nil {
		c.keeper.log.Errorf("Error syncing account JWTs: %v", err)
		return
	}
	if len(theirs) != sha256.Size { // a tool such as nsc, which expects only accounts
		kept = slices.DeleteFunc(kept, isTombstone)
	}
	if ours := sum(kept); string(ours[:]) != string(theirs) {
		for _, one := range kept {
			document, err := c.keeper.Document(ctx, one.Account)
			if err != nil {
				continue // deleted meanwhile
			}
			name := strings.TrimPrefix(one.Account, issuetime.ExpiredPrefix) // any server takes it like another JWT
			c.respond(reply, append([]byte(name+"|"), document...))
		}
	}
	c.respond(reply, nil)
}

// isTombstone reports whether a document is a deletion or an expired JWT.
func isTombstone(k auth.Kept) bool { return strings.HasPrefix(k.Account, auth.DeletionPrefix) }

// sum returns the hash of a set of documents: the XOR of their digests.
func sum(kept []auth.Kept) [sha256.Size]byte {
	var all [sha256.Size]byte
	for _, one := range kept {
		for i, b := range one.Sum {
			all[i] ^= b
		}
	}
	return all
}

// list responds with the accounts that have a stored document.
func (c *claims) list(ctx context.Context, reply string) {
	kept, err := c.keeper.List(ctx)
	if err != nil {
		c.keeper.log.Errorf("Error listing account JWTs: %v", err)
		return
	}
	kept = slices.DeleteFunc(kept, isTombstone)
	answer := struct {
		Server any      `json:"server"`
		Data   []string `json:"data"`
	}{c.options.Server(), make([]string, len(kept))}
	for i, one := range kept {
		answer.Data[i] = one.Account
	}
	c.respondJSON(reply, answer)
}

// delete executes a signed request to delete accounts.
func (c *claims) delete(ctx context.Context, reply string, request []byte) {
	deleted, err := c.keeper.Delete(ctx, request)
	for _, name := range deleted.Accounts {
		if err := c.keeper.refresh(ctx, name); err != nil {
			c.keeper.log.Errorf("Account [%s]: %v", name, err)
		}
	}
	n := len(deleted.Accounts)
	switch {
	case err == nil:
		c.succeeded(reply, "", fmt.Sprintf("deleted %d accounts", n))
	case deleted.Failed > 0:
		c.failed(reply, "", fmt.Sprintf("deleted %d accounts, failed for %d", n, deleted.Failed), err)
	default:
		c.failed(reply, "", fmt.Sprintf("delete accounts request by %s failed", deleted.By), err)
	}
}
