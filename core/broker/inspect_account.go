package broker

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// AccountState is a snapshot of one account.
type AccountState struct {
	Name     string
	Label    string // the display name
	Tags     []string
	IsSystem bool

	Connections    int // open client connections
	LeafNodes      int // open leaf node connections
	Received, Sent account.Traffic
	SlowConsumers  int64
	Interest       InterestStats

	Exports  []*exchange.Export
	Imports  *exchange.Imports
	Mappings []*mapping.Mapping
}

// InspectAccounts returns the state of every account, ordered by name.
func (b *Broker) InspectAccounts() []AccountState {
	accounts := b.accounts.Accounts()
	list := make([]AccountState, 0, len(accounts))
	for _, a := range accounts {
		list = append(list, b.inspectAccount(a))
	}
	return list
}

// InspectAccount returns the state of one account, and whether it exists.
func (b *Broker) InspectAccount(name string) (AccountState, bool) {
	a, found := b.accounts.Lookup(name)
	if !found {
		return AccountState{}, false
	}
	return b.inspectAccount(a), true
}

func (b *Broker) inspectAccount(a *account.Account) AccountState {
	state := AccountState{
		Name: a.Name(), Label: a.Label(), Tags: a.Tags(), IsSystem: a == b.accounts.System(),
		Connections: int(a.Connections()), LeafNodes: b.sessions.LeafCount(a.Name()), SlowConsumers: a.SlowConsumers(),
		Received: a.Received(), Sent: a.Sent(),
		Exports: a.Exports(), Imports: a.Imports(), Mappings: a.MappingList(),
	}
	if active := b.dispatcher.ActiveAccount(a.Name()); active != nil {
		state.Interest = interestStats(active)
	}
	return state
}

// SystemAccount returns the name of the system account, or "".
func (b *Broker) SystemAccount() string {
	if system := b.accounts.System(); system != nil {
		return system.Name()
	}
	return ""
}
