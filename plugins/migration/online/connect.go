package online

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"
	"golang.org/x/sync/semaphore"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// gatherTime is how long a request that is only a courtesy waits, and one to all servers for the next response.
const gatherTime = time.Second

// Pair has the connections of one account. They should reconnect for ever, and buffer nothing meanwhile.
type Pair struct {
	From *nats.Conn
	To   *nats.Conn // may be nil for a rollback
}

// New identifies the accounts of some pairs. A user of the old side's system account moves nothing itself, but makes
// sure that the other pairs cover all accounts with streams.
func New(ctx context.Context, pairs []Pair, o Options) (*Migration, error) {
	return newMigration(ctx, pairs, o, "old", "new")
}

// newMigration is New with the names that errors give to the two sides.
func newMigration(ctx context.Context, pairs []Pair, o Options, from, to string) (*Migration, error) {
	m := &Migration{options: o, bulkReads: semaphore.NewWeighted(bulkReadsAtOnce), warnedAt: make(map[string]time.Time)}
	for _, pair := range pairs {
		a := &account{migration: m, from: newClient(pair.From, from), copies: make(map[string]*streamCopy)}
		if pair.To != nil {
			a.to = newClient(pair.To, to)
		}
		info, err := m.accountInfo(ctx, a.from)
		if errors.Is(err, api.ErrNotEnabledForAccount) {
			if all, ok := a.from.accountsWithStreams(ctx); ok {
				m.uncovered = append(m.uncovered, all...)
				m.knowsAllAccounts = true
				if a.to != nil {
					m.newSystemUsers = append(m.newSystemUsers, a.to)
				}
				continue
			}
		}
		if err != nil {
			return nil, err
		}
		a.name = a.from.accountName(ctx)
		a.canPause, a.domains[0] = info.API.Level >= 1, info.Domain
		if a.name != "" && slices.ContainsFunc(m.accounts, func(other *account) bool { return other.name == a.name }) {
			return nil, fmt.Errorf("two users of the old side belong to the account %q", a.name)
		}
		m.accounts = append(m.accounts, a)
	}
	slices.Sort(m.uncovered)
	m.uncovered = slices.DeleteFunc(slices.Compact(m.uncovered), func(name string) bool {
		return slices.ContainsFunc(m.accounts, func(a *account) bool { return a.name == name })
	})
	return m, nil
}

// accountInfo waits for JetStream to be available, unless the server or the account has none.
func (m *Migration) accountInfo(ctx context.Context, c *client) (*api.AccountInfo, error) {
	response := api.AccountInfoResponse{AccountInfo: new(api.AccountInfo)}
	began := time.Now()
	err := m.retry(ctx, m.options.Timeout, func() error {
		response.Error = nil
		err := c.call(ctx, "INFO", nil, &response)
		disabled := errors.Is(err, nats.ErrNoResponders) && time.Since(began) > gatherTime
		if disabled {
			return finalf("%s side: the server has no JetStream: it is disabled, or built without module %q",
				c.side, "jetstream")
		}
		if errors.Is(err, api.ErrNotEnabledForAccount) {
			return finalError{err}
		}
		return err
	})
	return response.AccountInfo, err
}

// accountName returns the name of the user's account, or "" if the user may not ask for it.
func (c *client) accountName(ctx context.Context) string {
	var response struct{ Data struct{ Account string } }
	text, err := c.request(ctx, nats.NewMsg("$SYS.REQ.USER.INFO"), gatherTime)
	if err != nil || json.Unmarshal(text, &response) != nil {
		return ""
	}
	return response.Data.Account
}

// askAllServers returns the responses to a request of the system account. Another user gets none.
func (c *client) askAllServers(ctx context.Context, endpoint, request string) (all [][]byte) {
	responses, err := c.conn.SubscribeSync(c.conn.NewInbox())
	if err != nil {
		return nil
	}
	defer func() { _ = responses.Unsubscribe() }() // fails only if the connection is closed
	if err := c.conn.PublishRequest("$SYS.REQ.SERVER.PING."+endpoint, responses.Subject, []byte(request)); err != nil {
		return nil
	}
	for timeout := requestTimeout; ctx.Err() == nil; timeout = gatherTime {
		m, err := responses.NextMsg(timeout)
		if err != nil {
			break
		}
		all = append(all, m.Data)
	}
	return all
}

// accountsWithStreams asks all servers. It reports false if the user is not in the system account.
func (c *client) accountsWithStreams(ctx context.Context) (names []string, ok bool) {
	for _, text := range c.askAllServers(ctx, "JSZ", `{"accounts": true, "streams": true, "limit": 1000000}`) {
		var response struct {
			Data struct {
				Accounts []struct {
					ID      string     `json:"id"`
					Streams []struct{} `json:"stream_detail"`
				} `json:"account_details"`
			}
		}
		ok = json.Unmarshal(text, &response) == nil || ok
		for _, a := range response.Data.Accounts {
			if len(a.Streams) > 0 {
				names = append(names, a.ID)
			}
		}
	}
	return names, ok
}

// takesCopies reports whether a side is a Trellis that knows the requests of package transfer. Others do not respond.
func (c *client) takesCopies(ctx context.Context) (bool, error) {
	_, err := c.stateOf(ctx, "probe")
	switch {
	case errors.Is(err, errNoResponse), errors.Is(err, nats.ErrNoResponders):
		return false, nil
	case errors.As(err, new(*api.Error)):
		return true, nil
	}
	return err == nil, err
}

// checkTakesCopies fails unless the account's new side is a Trellis that takes a migration.
func (a *account) checkTakesCopies(ctx context.Context, _ *api.AccountInfo) error {
	var able bool
	err := a.migration.retry(ctx, a.migration.options.Timeout, func() (err error) {
		able, err = a.to.takesCopies(ctx)
		return err
	})
	if err == nil && !able {
		return errors.New("the new side does not take migrations: --to must name Trellis of this version or later")
	}
	return err
}

// checkTargets makes sure that each account has an account of its own on a new side that passes a check.
func (m *Migration) checkTargets(
	ctx context.Context, check func(*account, context.Context, *api.AccountInfo) error,
) error {
	names := make(map[string]bool)
	for _, a := range m.accounts {
		info, err := m.accountInfo(ctx, a.to)
		if err != nil {
			return err
		}
		a.domains[1] = info.Domain
		if err := check(a, ctx, info); err != nil {
			return err
		}
		name := a.to.accountName(ctx)
		a.newName = name
		if name != "" && names[name] {
			return fmt.Errorf("two users of the new side belong to the account %q", name)
		}
		names[name] = true
		isOther := func(other *account) bool { return other != a && other.name == name }
		if name != "" && slices.ContainsFunc(m.accounts, isOther) {
			return fmt.Errorf("the account %q would move into the account %q, whose streams move too: give the users "+
				"of the two sides in the same order", a.name, name)
		}
	}
	return nil
}
