package monitor

import (
	"fmt"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/core/broker"
)

// AccountzOptions select the account of an [Accountz]; empty lists the names of all.
type AccountzOptions struct {
	Account string `json:"account"`
}

// Accountz is the accounts, or one of them in detail (monitoring, accountz).
type Accountz struct {
	envelope
	SystemAccount string       `json:"system_account,omitempty"`
	Accounts      []string     `json:"accounts,omitempty"`
	Account       *AccountInfo `json:"account_detail,omitempty"`
}

// AccountInfo is one account.
type AccountInfo struct {
	Name          string                    `json:"account_name"`
	UpdateTime    time.Time                 `json:"update_time"`
	IsSystem      bool                      `json:"is_system,omitempty"`
	Expired       bool                      `json:"expired"`
	Complete      bool                      `json:"complete"`
	JetStream     bool                      `json:"jetstream_enabled"`
	LeafNodes     int                       `json:"leafnode_connections"`
	Clients       int                       `json:"client_connections"`
	Subscriptions uint32                    `json:"subscriptions"`
	Mappings      map[string][]MappingShare `json:"mappings,omitempty"`
	Exports       []ExportInfo              `json:"exports,omitempty"`
	Imports       []ImportInfo              `json:"imports,omitempty"`
	JWT           string                    `json:"jwt,omitempty"`
	IssuerKey     string                    `json:"issuer_key,omitempty"`
	NameTag       string                    `json:"name_tag,omitempty"`
	Tags          []string                  `json:"tags,omitempty"`
	Claims        *jwt.AccountClaims        `json:"decoded_jwt,omitempty"`
	Validation    []ClaimsIssue             `json:"validation_result_jwt,omitempty"`
	RevokedUsers  map[string]time.Time      `json:"revoked_user,omitempty"`
	Sublist       *SublistStats             `json:"sublist_stats,omitempty"`
	Budget        *AccountBudget            `json:"budget,omitempty"`
}

func answerAccountz(m *Monitor, q *query) (any, error) {
	return m.Accountz(AccountzOptions{Account: q.text("acc")})
}

// Accountz lists the accounts, or describes one. It returns an error for an unknown account.
func (m *Monitor) Accountz(o AccountzOptions) (*Accountz, error) {
	b := m.source.Broker
	z := &Accountz{envelope: m.envelope(), SystemAccount: b.SystemAccount()}
	if o.Account == "" {
		for _, a := range b.InspectAccounts() {
			z.Accounts = append(z.Accounts, a.Name)
		}
		return z, nil
	}
	state, known := b.InspectAccount(o.Account)
	if !known {
		return nil, fmt.Errorf("Account %s does not exist", o.Account)
	}
	z.Account = m.accountInfo(&state)
	return z, nil
}

func (m *Monitor) accountInfo(a *broker.AccountState) *AccountInfo {
	_, loaded := m.source.Options()
	stats := sublistStats(&a.Interest)
	i := &AccountInfo{
		Name: a.Name, NameTag: a.Label, Tags: a.Tags, UpdateTime: loaded.UTC(), IsSystem: a.IsSystem, Complete: true,
		Clients: a.Connections, LeafNodes: a.LeafNodes, Subscriptions: stats.NumSubs, Sublist: &stats,
		Mappings: mappingShares(a), Exports: exportInfos(a.Exports), Imports: importInfos(a.Imports),
		Budget: m.budgetOf(a.Name),
	}
	if d, described := m.source.Described(a.Name); described {
		i.describe(&d)
	}
	_, err := m.JetStreamOf(a.Name, JszOptions{})
	i.JetStream = err == nil
	return i
}
