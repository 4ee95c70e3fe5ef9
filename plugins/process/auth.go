package process

import (
	"context"
	"strings"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// authDriver is an authenticator driver in a plugin.
type authDriver struct {
	*source
	description auth.Description
}

// Describe implements auth.Driver.
func (d *authDriver) Describe() auth.Description { return d.description }

// Open implements auth.Driver.
func (d *authDriver) Open(ctx context.Context, settings *option.Settings, h host.Host) (auth.Authenticator, error) {
	scoped := newAuthHost(h)
	s, err := d.open(ctx, proto.Auth, settings, scoped)
	if err != nil {
		return nil, err
	}
	return &authenticator{s, scoped}, nil
}

// authenticator is an authenticator in a plugin.
type authenticator struct {
	*supervisor
	scoped *authHost
}

func (s *session) auth() pluginpb.AuthenticatorClient { return pluginpb.NewAuthenticatorClient(s.conn) }

// Authenticate implements auth.Authenticator.
func (a *authenticator) Authenticate(ctx context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	m := proto.EncodeAttempt(attempt)
	m.Now = proto.EncodeTime(a.opening.host.Now())
	m.Call = a.scoped.begin(ctx)
	defer a.scoped.end(m.Call)
	var malformed bool
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.Verdict, error) {
		answer, err := s.auth().Authenticate(ctx, m)
		malformed = isEncodingError(err)
		return answer, err
	})
	if malformed {
		err = outage.InvalidVerdict(err)
	}
	if err != nil {
		return auth.Verdict{}, err
	}
	verdict, err := proto.DecodeVerdict(answer)
	return verdict, a.opening.privacy.hide(err)
}

// Authorize implements auth.Authorizer.
func (a *authenticator) Authorize(ctx context.Context, r *auth.Request) (auth.Decision, error) {
	m := &pluginpb.AuthorizeRequest{
		Action: string(r.Action), Subject: r.Subject, Wildcard: r.Wildcard, Queue: r.Queue,
		User: r.User, Account: r.Account, Tags: r.Tags, Topic: r.Topic, ClientId: r.ClientID,
		Now: proto.EncodeTime(a.opening.host.Now()), Call: a.scoped.begin(ctx),
	}
	defer a.scoped.end(m.Call)
	var malformed bool
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.Decision, error) {
		answer, err := pluginpb.NewAuthorizerClient(s.conn).Authorize(ctx, m)
		malformed = isEncodingError(err)
		return answer, err
	})
	if malformed {
		err = outage.InvalidVerdict(err)
	}
	if err != nil {
		return auth.Decision{}, err
	}
	verdict, err := proto.DecodeVerdict(&pluginpb.Verdict{Outcome: answer.GetOutcome(), Failure: answer.GetFailure()})
	return auth.Decision{Outcome: verdict.Outcome, Detail: answer.GetDetail()}, a.opening.privacy.hide(err)
}

// isEncodingError reports whether a message could not be encoded or decoded, as for a subject that is not UTF-8. gRPC
// has no code of its own for that.
func isEncodingError(err error) bool {
	if status.Code(err) != codes.Internal {
		return false
	}
	text := status.Convert(err).Message()
	return strings.HasPrefix(text, "grpc: failed to unmarshal") ||
		strings.HasPrefix(text, "grpc: error while marshaling")
}

// Resolve implements auth.Accounts.
func (a *authenticator) Resolve(ctx context.Context, account string) (*auth.Account, error) {
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.ResolveResponse, error) {
		return s.auth().Resolve(ctx, &pluginpb.ResolveRequest{Account: account})
	})
	if err != nil {
		return nil, err
	}
	return proto.DecodeAccount(answer.GetAccount()), a.opening.decodeFailure(answer.GetFailure())
}

// Document implements auth.Accounts.
func (a *authenticator) Document(ctx context.Context, account string) ([]byte, error) {
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.DocumentResponse, error) {
		return s.auth().Document(ctx, &pluginpb.DocumentRequest{Account: account})
	})
	if err != nil {
		return nil, err
	}
	return answer.GetDocument(), a.opening.decodeFailure(answer.GetFailure())
}

// Save implements auth.Accounts.
func (a *authenticator) Save(ctx context.Context, account string, document []byte, by auth.Origin) (auth.Saved, error) {
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.SaveResponse, error) {
		return s.auth().Save(ctx, &pluginpb.SaveRequest{
			Account: account, Document: document, Copied: by == auth.Copied,
		})
	})
	if err != nil {
		return auth.Saved{}, err
	}
	saved := auth.Saved{Account: answer.GetAccount(), Skipped: answer.GetSkipped(), Changed: answer.GetChanged()}
	return saved, a.opening.decodeFailure(answer.GetFailure())
}

// List implements auth.Accounts.
func (a *authenticator) List(ctx context.Context) ([]auth.Kept, error) {
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.ListResponse, error) {
		return s.auth().List(ctx, new(pluginpb.ListRequest))
	})
	if err != nil {
		return nil, err
	}
	var list []auth.Kept
	for _, kept := range answer.GetKept() {
		one := auth.Kept{Account: kept.GetAccount()}
		copy(one.Sum[:], kept.GetSum())
		list = append(list, one)
	}
	return list, a.opening.decodeFailure(answer.GetFailure())
}

// Delete implements auth.Accounts.
func (a *authenticator) Delete(ctx context.Context, request []byte) (auth.Deleted, error) {
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.DeleteResponse, error) {
		return s.auth().Delete(ctx, &pluginpb.DeleteRequest{Request: request})
	})
	if err != nil {
		return auth.Deleted{}, err
	}
	deleted := auth.Deleted{By: answer.GetBy(), Accounts: answer.GetAccounts(), Failed: int(answer.GetFailed())}
	return deleted, a.opening.decodeFailure(answer.GetFailure())
}

// Tick implements auth.Ticker.
func (a *authenticator) Tick(ctx context.Context) error {
	m := &pluginpb.TickRequest{Now: proto.EncodeTime(a.opening.host.Now())}
	answer, err := call(ctx, a.supervisor, func(ctx context.Context, s *session) (*pluginpb.TickResponse, error) {
		return s.auth().Tick(ctx, m)
	})
	if err != nil {
		return err
	}
	return a.opening.decodeFailure(answer.GetFailure())
}

// Close implements auth.Authenticator.
func (a *authenticator) Close(ctx context.Context) error {
	_, err := a.close(ctx)
	return err
}
