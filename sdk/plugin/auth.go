package plugin

import (
	"context"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// authenticatorServer implements the gRPC services Authenticator and Authorizer.
type authenticatorServer struct {
	pluginpb.UnimplementedAuthenticatorServer
	pluginpb.UnimplementedAuthorizerServer
	server *server
}

// lookup returns the authenticator that a call addresses, and its host.
func (a authenticatorServer) lookup(ctx context.Context) (auth.Authenticator, *remoteHost, error) {
	i, err := a.server.lookup(ctx)
	if err != nil {
		return nil, nil, err
	}
	if i.authenticator == nil {
		return nil, nil, status.Error(codes.FailedPrecondition, "the open driver is not an authenticator")
	}
	return i.authenticator, i.host, nil
}

// Authenticate implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Authenticate(ctx context.Context, m *pluginpb.Attempt) (*pluginpb.Verdict, error) {
	authenticator, host, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	host.clock.set(m.GetNow())
	attempt, err := proto.DecodeAttempt(m)
	if err != nil {
		return nil, err
	}
	verdict, err := authenticator.Authenticate(context.WithValue(ctx, callKey{}, m.GetCall()), attempt)
	return proto.EncodeVerdict(&verdict, err), nil
}

// Authorize implements pluginpb.AuthorizerServer.
func (a authenticatorServer) Authorize(ctx context.Context, m *pluginpb.AuthorizeRequest) (*pluginpb.Decision, error) {
	authenticator, host, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	authorizer, err := auth.AuthorizerOf(authenticator)
	if err != nil {
		return nil, err
	}
	host.clock.set(m.GetNow())
	decision, err := authorizer.Authorize(context.WithValue(ctx, callKey{}, m.GetCall()), &auth.Request{
		Action: auth.Action(m.GetAction()), Subject: m.GetSubject(), Wildcard: m.GetWildcard(), Queue: m.GetQueue(),
		User: m.GetUser(), Account: m.GetAccount(), Tags: m.GetTags(), Topic: m.GetTopic(), ClientID: m.GetClientId(),
	})
	v := proto.EncodeVerdict(&auth.Verdict{Outcome: decision.Outcome, Detail: decision.Detail}, err)
	return &pluginpb.Decision{Outcome: v.GetOutcome(), Detail: v.GetDetail(), Failure: v.GetFailure()}, nil
}

// Resolve implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Resolve(
	ctx context.Context, m *pluginpb.ResolveRequest,
) (*pluginpb.ResolveResponse, error) {
	authenticator, _, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	account, err := authenticator.Resolve(ctx, m.GetAccount())
	return &pluginpb.ResolveResponse{Account: proto.EncodeAccount(account), Failure: proto.EncodeFailure(err)}, nil
}

// Document implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Document(
	ctx context.Context, m *pluginpb.DocumentRequest,
) (*pluginpb.DocumentResponse, error) {
	authenticator, _, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	document, err := authenticator.Document(ctx, m.GetAccount())
	return &pluginpb.DocumentResponse{Document: document, Failure: proto.EncodeFailure(err)}, nil
}

// Save implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Save(ctx context.Context, m *pluginpb.SaveRequest) (*pluginpb.SaveResponse, error) {
	authenticator, _, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	by := auth.Pushed
	if m.GetCopied() {
		by = auth.Copied
	}
	saved, err := authenticator.Save(ctx, m.GetAccount(), m.GetDocument(), by)
	return &pluginpb.SaveResponse{
		Account: saved.Account, Skipped: saved.Skipped, Changed: saved.Changed, Failure: proto.EncodeFailure(err),
	}, nil
}

// List implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) List(ctx context.Context, _ *pluginpb.ListRequest) (*pluginpb.ListResponse, error) {
	authenticator, _, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	list, err := authenticator.List(ctx)
	m := &pluginpb.ListResponse{Failure: proto.EncodeFailure(err)}
	for _, kept := range list {
		m.Kept = append(m.Kept, &pluginpb.ListResponse_Kept{Account: kept.Account, Sum: kept.Sum[:]})
	}
	return m, nil
}

// Tick implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Tick(ctx context.Context, m *pluginpb.TickRequest) (*pluginpb.TickResponse, error) {
	authenticator, host, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	host.clock.set(m.GetNow())
	return &pluginpb.TickResponse{Failure: proto.EncodeFailure(authenticator.Tick(ctx))}, nil
}

// Delete implements pluginpb.AuthenticatorServer.
func (a authenticatorServer) Delete(ctx context.Context, m *pluginpb.DeleteRequest) (*pluginpb.DeleteResponse, error) {
	authenticator, _, err := a.lookup(ctx)
	if err != nil {
		return nil, err
	}
	deleted, err := authenticator.Delete(ctx, m.GetRequest())
	return &pluginpb.DeleteResponse{
		By: deleted.By, Accounts: deleted.Accounts, Failed: int32(deleted.Failed), Failure: proto.EncodeFailure(err),
	}, nil
}
