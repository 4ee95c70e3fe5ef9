package account

import (
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// Exports returns the account's exports.
func (a *Account) Exports() []*exchange.Export { return a.definition.Load().Exports }

// MappingList returns the account's mappings as they were defined.
func (a *Account) MappingList() []*mapping.Mapping { return a.definition.Load().Mappings }
