package jwt

import (
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// describe converts account claims to an auth.Account. Activation tokens are checked against now.
func (t *trust) describe(claims *jwt.AccountClaims, now time.Time) *auth.Account {
	a := &auth.Account{
		Name: claims.Subject, Label: claims.Name, Tags: claims.Tags, Expires: grants.Unix(claims.Expires),
		Limits:             accountLimits(&claims.Limits),
		DefaultPermissions: grants.Permissions(claims.DefaultPermissions),
	}
	if claims.Authorization.IsEnabled() {
		a.Reserved = []string{inquiry.Subject}
	}
	var signers []string
	for _, e := range claims.Exports {
		if e.TokenReq && signers == nil {
			signers = t.activatorsOf(claims)
		}
		a.Exports = append(a.Exports, export(e, signers))
	}
	for _, i := range claims.Imports {
		a.Imports = append(a.Imports, convertImport(i, t.activation(i, now)))
	}
	for source, destinations := range claims.Mappings {
		a.Mappings = append(a.Mappings, mapping(string(source), destinations))
	}
	if trace := claims.Trace; trace != nil {
		a.Trace = &auth.Trace{Destination: string(trace.Destination), Sampling: trace.Sampling}
	}
	a.Streams = streams(&claims.Limits)
	return a
}

// accountLimits converts the limits of an account. Only -1 is unlimited; a lower number allows nothing.
func accountLimits(l *jwt.OperatorLimits) auth.AccountLimits {
	convert := func(n int64) int64 {
		if n < jwt.NoLimit {
			return 0
		}
		return n
	}
	limits := auth.AccountLimits{
		MaxConnections: convert(l.Conn), MaxSubscriptions: convert(l.Subs),
		MaxPayload: convert(l.Payload), MaxLeafnodes: convert(l.LeafNodeConn),
	}
	if l.Payload < jwt.NoLimit {
		limits.MaxConnections = 0 // a payload limit of 0 would still allow empty messages
	}
	return limits
}

// streams returns the JetStream limits: one set, or one for each replica tier. It returns nil if JetStream is disabled
// for the account.
func streams(l *jwt.OperatorLimits) (all []auth.StreamLimits) {
	if !l.IsJSEnabled() {
		return nil
	}
	for tier, limits := range l.JetStreamTieredLimits {
		all = append(all, streamLimits(tier, &limits))
	}
	if len(all) == 0 {
		all = append(all, streamLimits("", &l.JetStreamLimits))
	}
	slices.SortFunc(all, func(a, b auth.StreamLimits) int { return strings.Compare(a.Tier, b.Tier) })
	return all
}

func streamLimits(tier string, l *jwt.JetStreamLimits) auth.StreamLimits {
	return auth.StreamLimits{
		Tier:             tier,
		MaxMemory:        l.MemoryStorage,
		MaxStorage:       l.DiskStorage,
		MaxStreams:       l.Streams,
		MaxConsumers:     l.Consumer,
		MaxAckPending:    l.MaxAckPending,
		MaxStreamMemory:  l.MemoryMaxStreamBytes,
		MaxStreamStorage: l.DiskMaxStreamBytes,
		BytesRequired:    l.MaxBytesRequired,
	}
}

func export(e *jwt.Export, signers []string) auth.Export {
	x := auth.Export{
		Service: e.IsService(), Subject: string(e.Subject), TokenPosition: int(e.AccountTokenPosition),
		Threshold: e.ResponseThreshold, AllowTrace: e.AllowTrace,
	}
	switch e.ResponseType {
	case jwt.ResponseTypeStream:
		x.Response = auth.StreamResponse
	case jwt.ResponseTypeChunked:
		x.Response = auth.ChunkedResponse
	}
	if l := e.Latency; l != nil {
		x.Latency = &auth.Latency{Subject: string(l.Results), Sampling: int(l.Sampling)}
	}
	if e.TokenReq {
		x.Private, x.Signers = true, signers
		x.Revoked = make(map[string]time.Time, len(e.Revocations))
		for account, at := range e.Revocations {
			x.Revoked[account] = time.Unix(at, 0)
		}
	}
	return x
}

// convertImport converts an import. Its deprecated field "to" is the local prefix of a stream. For a service it is the
// exporter's subject, and "subject" is the local one.
func convertImport(i *jwt.Import, token *auth.Activation) auth.Import {
	m := auth.Import{
		Service: i.IsService(), Account: i.Account, Subject: string(i.Subject), To: string(i.LocalSubject),
		Share: i.Share, AllowTrace: i.AllowTrace, Activation: token,
	}
	switch {
	case i.GetTo() == "":
	case m.Service:
		m.Subject, m.To = i.GetTo(), m.Subject
	default:
		m.Prefix = i.GetTo()
	}
	return m
}

// activation returns the activation token of an import, or nil if it has no usable one. Validating the account has
// shown that the token is for this account and import; signer, expiry and revocation are checked against the export.
func (t *trust) activation(i *jwt.Import, now time.Time) *auth.Activation {
	if i.Token == "" {
		return nil
	}
	claims, err := jwtread.Activation(i.Token, nil)
	switch {
	case err != nil, claims.NotBefore > now.Unix(), t.algorithms.Check(i.Token) != nil:
		return nil
	case claims.IssuerAccount == "":
	case claims.IssuerAccount != i.Account:
		return nil
	case claims.Issuer == i.Account && slices.ContainsFunc(t.operators, func(o *Operator) bool { return o.Strict }):
		return nil // issuer_account implies a signing key, and a strict operator excludes the account's own key
	}
	signer := claims.Issuer
	if isPostQuantum(signer) { // only the export has the key that verifies it
		signer = i.Token
	}
	return &auth.Activation{
		Signer: signer, Subject: string(claims.ImportSubject),
		Issued: grants.Unix(claims.IssuedAt), Expires: grants.Unix(claims.Expires),
	}
}

func mapping(source string, destinations []jwt.WeightedMapping) auth.Mapping {
	m := auth.Mapping{Source: source}
	for _, d := range destinations {
		m.Destinations = append(m.Destinations, auth.Destination{
			Subject: string(d.Subject), Weight: int(d.GetWeight()), Cluster: d.Cluster,
		})
	}
	return m
}
