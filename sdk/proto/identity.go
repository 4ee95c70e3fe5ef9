package proto

import (
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/internal/subjectlists"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

func encodeIdentity(id *auth.Identity) *pluginpb.Identity {
	if id == nil {
		return nil
	}
	return &pluginpb.Identity{
		User: id.User, Name: id.Name, Renamed: id.Renamed, Account: id.Account,
		Permissions: encodePermissions(id.Permissions),
		MaxPayload:  id.Limits.MaxPayload, MaxSubscriptions: id.Limits.MaxSubscriptions,
		Expires: EncodeTime(id.Expires),
		Tags:    id.Tags, Issuer: id.Issuer, Bearer: id.Bearer, Delegated: id.Delegated, Key: id.Key, Proof: id.Proof,
		Generation: id.Generation, Driver: id.Driver,
	}
}

func decodeIdentity(m *pluginpb.Identity) *auth.Identity {
	if m == nil {
		return nil
	}
	return &auth.Identity{
		User: m.GetUser(), Name: m.GetName(), Renamed: m.GetRenamed(), Account: m.GetAccount(),
		Permissions: decodePermissions(m.GetPermissions()),
		Limits:      auth.Limits{MaxPayload: m.GetMaxPayload(), MaxSubscriptions: m.GetMaxSubscriptions()},
		Expires:     DecodeTime(m.GetExpires()), Tags: m.GetTags(), Issuer: m.GetIssuer(),
		Bearer: m.GetBearer(), Delegated: m.GetDelegated(),
		Key: m.GetKey(), Proof: m.GetProof(), Generation: m.GetGeneration(), Driver: m.GetDriver(),
	}
}

func encodePermissions(p *auth.Permissions) *pluginpb.Permissions {
	if p == nil {
		return nil
	}
	closed := p.WithClosedLists()
	m := &pluginpb.Permissions{Publish: encodeSubjects(closed.Publish), Subscribe: encodeSubjects(closed.Subscribe)}
	for _, r := range p.Rights {
		m.Rights = append(m.Rights, &pluginpb.Right{Kind: string(r.Kind), Name: r.Name, Access: string(r.Access)})
	}
	if r := p.Responses; r != nil {
		m.Responses = &pluginpb.Responses{Max: int64(r.Max), Expires: encodeDuration(r.Expires)}
	}
	return m
}

func decodePermissions(m *pluginpb.Permissions) *auth.Permissions {
	if m == nil {
		return nil
	}
	p := &auth.Permissions{Publish: decodeSubjects(m.GetPublish()), Subscribe: decodeSubjects(m.GetSubscribe())}
	for _, r := range m.GetRights() {
		right := auth.Right{Kind: auth.RightKind(r.GetKind()), Name: r.GetName(), Access: auth.Access(r.GetAccess())}
		p.Rights = append(p.Rights, right)
	}
	if r := m.GetResponses(); r != nil {
		p.Responses = &auth.Responses{Max: int(r.GetMax()), Expires: r.GetExpires().AsDuration()}
	}
	return p
}

func encodeSubjects(s auth.Subjects) *pluginpb.Subjects {
	w := subjectlists.Encode(s)
	return &pluginpb.Subjects{
		Allow: w.Allow, Deny: w.Deny, Nothing: w.Nothing, Authorize: w.Authorize,
		AllowTopics: w.AllowTopics, DenyTopics: w.DenyTopics, DenyFallback: w.DenyFallback,
	}
}

func decodeSubjects(m *pluginpb.Subjects) auth.Subjects {
	lists := auth.Subjects{
		Allow: m.GetAllow(), Deny: m.GetDeny(), Authorize: m.GetAuthorize(),
		AllowTopics: m.GetAllowTopics(), DenyTopics: m.GetDenyTopics(),
	}
	return subjectlists.Wire{Subjects: lists, Nothing: m.GetNothing(), DenyFallback: m.GetDenyFallback()}.Decode()
}
