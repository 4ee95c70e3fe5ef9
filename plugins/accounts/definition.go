package accounts

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/auth"
)

// define puts what a document says at a time in the broker's terms. before are the
// mappings in force: when one of the document's is wrong, those stay that no other replaces,
// and the error says which.
func define(a *auth.Account, now time.Time, before []*mapping.Mapping) (account.Definition, error) {
	d := account.Definition{
		Name: a.Name, Label: a.Label, Tags: a.Tags, Limits: account.Limits(a.Limits), DefaultPermissions: a.DefaultPermissions,
		Reserved: a.Reserved,
	}
	for i := range a.Exports {
		d.Exports = append(d.Exports, export(&a.Exports[i]))
	}
	for i := range a.Imports {
		d.Imports = append(d.Imports, imported(&a.Imports[i], now))
	}
	d.Trace = trace(a.Trace)
	var err error
	if d.Mappings, err = mappings(a.Mappings); err != nil {
		d.Mappings = append(d.Mappings, unreplaced(before, d.Mappings)...)
	}
	return d, err
}

func trace(t *auth.Trace) *account.Trace {
	const all = 100
	switch {
	case t == nil || !subject.ValidPublish(t.Destination):
		return nil
	case t.Sampling < 1 || t.Sampling > all:
		return &account.Trace{Destination: t.Destination, Sampling: all}
	}
	return &account.Trace{Destination: t.Destination, Sampling: t.Sampling}
}

// unreplaced are the mappings of before for whose sources next has none.
func unreplaced(before, next []*mapping.Mapping) []*mapping.Mapping {
	return slices.DeleteFunc(slices.Clone(before), func(old *mapping.Mapping) bool {
		return slices.ContainsFunc(next, func(m *mapping.Mapping) bool { return m.Source() == old.Source() })
	})
}

// mappings returns those that are right, also beside an error about the others.
func mappings(of []auth.Mapping) ([]*mapping.Mapping, error) {
	var all []*mapping.Mapping
	var wrong []error
	for _, m := range of {
		destinations := make([]mapping.Destination, len(m.Destinations))
		for i, d := range m.Destinations {
			destinations[i] = mapping.Destination(d)
		}
		rule, err := mapping.New(m.Source, destinations)
		if err != nil {
			wrong = append(wrong, fmt.Errorf("mapping of %q: %w", m.Source, err))
			continue
		}
		all = append(all, rule)
	}
	return all, errors.Join(wrong...)
}

// closed is the definition of an account whose document was taken away: it offers and
// takes nothing. That nobody is in it any more is for the authenticator to say, so that
// its users are told the reason and not that a limit is reached.
func closed(name string) account.Definition {
	return account.Definition{Name: name, Limits: account.Unlimited()}
}

func kind(service bool) exchange.Kind {
	if service {
		return exchange.Services
	}
	return exchange.Streams
}

func export(e *auth.Export) *exchange.Export {
	x := &exchange.Export{
		Kind: kind(e.Service), Subject: e.Subject, TokenPosition: e.TokenPosition,
		Response: exchange.Response(e.Response), Threshold: e.Threshold, AllowTrace: e.AllowTrace,
	}
	if e.Private {
		x.Guard = &exchange.Guard{Signers: e.Signers, Revoked: e.Revoked}
	}
	if e.Latency != nil {
		x.Latency = &exchange.Latency{Subject: e.Latency.Subject, Sampling: e.Latency.Sampling}
	}
	return x
}

func imported(i *auth.Import, now time.Time) *exchange.Import {
	m := &exchange.Import{
		Kind: kind(i.Service), Account: i.Account, Subject: i.Subject, To: i.To, Prefix: i.Prefix,
		Share: i.Share, AllowTrace: i.AllowTrace,
	}
	if t := i.Activation; t != nil && !over(t.Expires, now) {
		m.Token = &exchange.Token{Signer: t.Signer, Subject: t.Subject, Issued: t.Issued}
	}
	return m
}

// over reports whether a time that may be none has come.
func over(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// nextChange is when something of a document comes to an end; zero is never.
func nextChange(a *auth.Account, now time.Time) time.Time {
	next := a.Expires
	for _, i := range a.Imports {
		if t := i.Activation; t != nil && !t.Expires.IsZero() && t.Expires.After(now) && (next.IsZero() || t.Expires.Before(next)) {
			next = t.Expires
		}
	}
	return next
}
