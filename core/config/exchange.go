package config

import (
	"slices"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/internal/base/accountname"
	"github.com/trellismq/trellis/sdk/option"
)

// checkExchange holds exports and imports of all accounts against each other. It
// runs when nothing else is wrong; its complaints carry the position of accounts.
func checkExchange(o *Options, n *option.Node) {
	for _, a := range o.Accounts {
		o.checkImporters(a, n)
	}
	parties := o.parties()
	_, refused := exchange.Resolve(parties)
	for _, err := range refused {
		n.Errorf("%v", err)
	}
	if len(refused) > 0 {
		return
	}
	for _, t := range o.AccountTemplates {
		at := option.NewNode(t.Name, t.Pos, nil, n.Report())
		o.checkImporters(&t.Example, at)
		_, refused := exchange.Resolve(append(slices.Clip(parties), o.party(&t.Example)))
		for _, err := range refused {
			at.Errorf("template %q: %v", t.Name, err)
		}
	}
}

func (o *Options) checkImporters(exporter *Account, n *option.Node) {
	for _, e := range exporter.Exports {
		for _, importer := range e.Accounts {
			if !o.hasAccount(importer) {
				n.Errorf("%q account not defined for %s export", importer, e.Kind())
			}
		}
	}
}

func (o *Options) party(a *Account) *exchange.Party {
	return &exchange.Party{Name: a.Name, Exports: o.Offers(a), Imports: a.Takes()}
}

// parties are all accounts with what they offer and take.
func (o *Options) parties() []*exchange.Party {
	var parties []*exchange.Party
	for _, a := range o.Accounts {
		parties = append(parties, o.party(a))
	}
	for _, name := range []string{DefaultAccount, SystemAccount} {
		if o.Account(name) == nil {
			parties = append(parties, &exchange.Party{Name: name})
		}
	}
	return parties
}

// hasAccount reports whether name is that of an account, configured or not, or the pattern of a template.
func (o *Options) hasAccount(name string) bool {
	if t := o.AccountTemplate(name); t != nil && (name == t.Match || accountname.Check(name) == nil) {
		return true
	}
	return name == DefaultAccount || name == SystemAccount || o.Account(name) != nil
}

// Offers is [Account.Offers], with the patterns of templates among the importers of each export.
func (o *Options) Offers(a *Account) []*exchange.Export {
	offers := a.Offers()
	for _, offer := range offers {
		for _, t := range o.AccountTemplates {
			if slices.Contains(offer.Accounts, t.Match) {
				offer.Patterns = append(offer.Patterns, t.Match)
			}
		}
	}
	return offers
}

// Offers are the account's exports in the form in which they are used.
func (a *Account) Offers() []*exchange.Export {
	var offers []*exchange.Export
	for _, e := range a.Exports {
		offer := &exchange.Export{
			Kind: exchangeKind(e.Service), Subject: e.Subject, Accounts: e.Accounts, TokenPosition: int(e.TokenPosition),
			Response: responses[e.Response], Threshold: e.Threshold, AllowTrace: e.AllowTrace,
		}
		if e.Latency != nil {
			offer.Latency = &exchange.Latency{Subject: e.Latency.Subject, Sampling: int(e.Latency.Sampling)}
		}
		offers = append(offers, offer)
	}
	return offers
}

var responses = map[ResponseType]exchange.Response{
	ResponseSingle: exchange.Single, ResponseStream: exchange.Several, ResponseChunked: exchange.Chunked,
}

// Takes are the account's imports in the form in which they are used.
func (a *Account) Takes() []*exchange.Import {
	var takes []*exchange.Import
	for _, i := range a.Imports {
		takes = append(takes, &exchange.Import{
			Kind: exchangeKind(i.Service), Account: i.Account, Subject: i.Subject, To: i.To, Prefix: i.Prefix,
			Share: i.Share, AllowTrace: i.AllowTrace,
		})
	}
	return takes
}

func exchangeKind(service bool) exchange.Kind {
	if service {
		return exchange.Services
	}
	return exchange.Streams
}
