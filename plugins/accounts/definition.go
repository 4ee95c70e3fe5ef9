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

// define converts an account's description to the broker's definition at now. before are the current mappings. If a new
// mapping is invalid, the error names it, and the current ones that nothing replaces are kept.
func define(a *auth.Account, now time.Time, before []*mapping.Mapping) (account.Definition, error) {
	d := account.Definition{
		Name:               a.Name,
		Label:              a.Label,
		Tags:               a.Tags,
		Limits:             account.Limits(a.Limits),
		DefaultPermissions: a.DefaultPermissions,
		Reserved:           a.Reserved,
		Streams:            a.Streams,
	}
	for i := range a.Exports {
		d.Exports = append(d.Exports, export(&a.Exports[i]))
	}
	for i := range a.Imports {
		d.Imports = append(d.Imports, imported(&a.Imports[i], now))
	}
	d.Trace = trace(a.Trace)
	var err error
	d.Mappings, err = mappings(a.Mappings)
	if err != nil {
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

// unreplaced returns the mappings of before whose sources are not in next.
func unreplaced(before, next []*mapping.Mapping) []*mapping.Mapping {
	return slices.DeleteFunc(slices.Clone(before), func(old *mapping.Mapping) bool {
		return slices.ContainsFunc(next, func(m *mapping.Mapping) bool { return m.Source() == old.Source() })
	})
}

// mappings returns the valid mappings, and an error for the others.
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

// closed returns the definition of an account whose document was deleted. It has no exports or imports. It is
// unlimited, so that its users get the authenticator's reason for their rejection instead of a limit error.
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
	if t := i.Activation; t != nil && !expired(t.Expires, now) {
		m.Token = &exchange.Token{Signer: t.Signer, Subject: t.Subject, Issued: t.Issued}
	}
	return m
}

// expired reports whether a time has been reached. The zero time never is.
func expired(at, now time.Time) bool { return !at.IsZero() && !at.After(now) }

// nextChange returns the next expiry of the account or one of its activations; zero is never.
func nextChange(a *auth.Account, now time.Time) time.Time {
	next := a.Expires
	for _, i := range a.Imports {
		if t := i.Activation; t != nil && !t.Expires.IsZero() && t.Expires.After(now) &&
			(next.IsZero() || t.Expires.Before(next)) {
			next = t.Expires
		}
	}
	return next
}
