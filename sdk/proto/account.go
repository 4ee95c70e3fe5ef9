package proto

import (
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// EncodeAccount encodes an account. It returns nil for nil.
func EncodeAccount(a *auth.Account) *pluginpb.Account {
	if a == nil {
		return nil
	}
	m := &pluginpb.Account{
		Name: a.Name, Label: a.Label, Tags: a.Tags, Expires: EncodeTime(a.Expires),
		MaxConnections: a.Limits.MaxConnections, MaxSubscriptions: a.Limits.MaxSubscriptions,
		MaxPayload: a.Limits.MaxPayload, MaxLeafnodes: a.Limits.MaxLeafnodes,
		DefaultPermissions: encodePermissions(a.DefaultPermissions), Reserved: a.Reserved,
	}
	for i := range a.Exports {
		m.Exports = append(m.Exports, encodeExport(&a.Exports[i]))
	}
	for i := range a.Imports {
		m.Imports = append(m.Imports, encodeImport(&a.Imports[i]))
	}
	for _, mapping := range a.Mappings {
		to := &pluginpb.Mapping{Source: mapping.Source}
		for _, d := range mapping.Destinations {
			to.Destinations = append(to.Destinations, &pluginpb.Destination{
				Subject: d.Subject, Weight: int32(d.Weight), Cluster: d.Cluster,
			})
		}
		m.Mappings = append(m.Mappings, to)
	}
	if a.Trace != nil {
		m.Trace = &pluginpb.Trace{Destination: a.Trace.Destination, Sampling: int32(a.Trace.Sampling)}
	}
	for _, l := range a.Streams {
		m.Streams = append(m.Streams, &pluginpb.StreamLimits{
			Tier: l.Tier, MaxMemory: l.MaxMemory, MaxStorage: l.MaxStorage, MaxStreams: l.MaxStreams,
			MaxConsumers:  l.MaxConsumers,
			MaxAckPending: l.MaxAckPending, MaxStreamMemory: l.MaxStreamMemory,
			MaxStreamStorage: l.MaxStreamStorage, BytesRequired: l.BytesRequired,
		})
	}
	return m
}

// DecodeAccount is the reverse of EncodeAccount.
func DecodeAccount(m *pluginpb.Account) *auth.Account {
	if m == nil {
		return nil
	}
	a := &auth.Account{
		Name: m.GetName(), Label: m.GetLabel(), Tags: m.GetTags(), Expires: DecodeTime(m.GetExpires()),
		Limits: auth.AccountLimits{
			MaxConnections: m.GetMaxConnections(), MaxSubscriptions: m.GetMaxSubscriptions(),
			MaxPayload: m.GetMaxPayload(), MaxLeafnodes: m.GetMaxLeafnodes(),
		},
		DefaultPermissions: decodePermissions(m.GetDefaultPermissions()), Reserved: m.GetReserved(),
	}
	for _, e := range m.GetExports() {
		a.Exports = append(a.Exports, decodeExport(e))
	}
	for _, i := range m.GetImports() {
		a.Imports = append(a.Imports, decodeImport(i))
	}
	for _, from := range m.GetMappings() {
		mapping := auth.Mapping{Source: from.GetSource()}
		for _, d := range from.GetDestinations() {
			mapping.Destinations = append(mapping.Destinations, auth.Destination{
				Subject: d.GetSubject(), Weight: int(d.GetWeight()), Cluster: d.GetCluster(),
			})
		}
		a.Mappings = append(a.Mappings, mapping)
	}
	if t := m.GetTrace(); t != nil {
		a.Trace = &auth.Trace{Destination: t.GetDestination(), Sampling: int(t.GetSampling())}
	}
	for _, l := range m.GetStreams() {
		a.Streams = append(a.Streams, auth.StreamLimits{
			Tier: l.GetTier(), MaxMemory: l.GetMaxMemory(), MaxStorage: l.GetMaxStorage(),
			MaxStreams: l.GetMaxStreams(), MaxConsumers: l.GetMaxConsumers(),
			MaxAckPending: l.GetMaxAckPending(), MaxStreamMemory: l.GetMaxStreamMemory(),
			MaxStreamStorage: l.GetMaxStreamStorage(), BytesRequired: l.GetBytesRequired(),
		})
	}
	return a
}

func encodeExport(e *auth.Export) *pluginpb.Export {
	m := &pluginpb.Export{
		Service: e.Service, Subject: e.Subject, TokenPosition: int32(e.TokenPosition),
		Private: e.Private, Signers: e.Signers,
		Response: pluginpb.Export_Response(e.Response), Threshold: encodeDuration(e.Threshold),
		AllowTrace: e.AllowTrace,
	}
	if len(e.Revoked) > 0 {
		m.Revoked = make(map[string]*timestamppb.Timestamp, len(e.Revoked))
		for account, since := range e.Revoked {
			m.Revoked[account] = timestamppb.New(since)
		}
	}
	if e.Latency != nil {
		m.Latency = &pluginpb.Latency{Subject: e.Latency.Subject, Sampling: int32(e.Latency.Sampling)}
	}
	return m
}

func decodeExport(m *pluginpb.Export) auth.Export {
	e := auth.Export{
		Service: m.GetService(), Subject: m.GetSubject(), TokenPosition: int(m.GetTokenPosition()),
		Private: m.GetPrivate(), Signers: m.GetSigners(),
		Response: auth.Response(m.GetResponse()), Threshold: m.GetThreshold().AsDuration(),
		AllowTrace: m.GetAllowTrace(),
	}
	if len(m.GetRevoked()) > 0 {
		e.Revoked = make(map[string]time.Time, len(m.GetRevoked()))
		for account, since := range m.GetRevoked() {
			e.Revoked[account] = since.AsTime()
		}
	}
	if l := m.GetLatency(); l != nil {
		e.Latency = &auth.Latency{Subject: l.GetSubject(), Sampling: int(l.GetSampling())}
	}
	return e
}

func encodeImport(i *auth.Import) *pluginpb.Import {
	m := &pluginpb.Import{
		Service: i.Service, Account: i.Account, Subject: i.Subject, To: i.To, Prefix: i.Prefix,
		Share: i.Share, AllowTrace: i.AllowTrace,
	}
	if a := i.Activation; a != nil {
		m.Activation = &pluginpb.Activation{
			Signer: a.Signer, Subject: a.Subject, Issued: EncodeTime(a.Issued), Expires: EncodeTime(a.Expires),
		}
	}
	return m
}

func decodeImport(m *pluginpb.Import) auth.Import {
	i := auth.Import{
		Service: m.GetService(), Account: m.GetAccount(), Subject: m.GetSubject(), To: m.GetTo(), Prefix: m.GetPrefix(),
		Share: m.GetShare(), AllowTrace: m.GetAllowTrace(),
	}
	if a := m.GetActivation(); a != nil {
		i.Activation = &auth.Activation{
			Signer: a.GetSigner(), Subject: a.GetSubject(),
			Issued: DecodeTime(a.GetIssued()), Expires: DecodeTime(a.GetExpires()),
		}
	}
	return i
}
