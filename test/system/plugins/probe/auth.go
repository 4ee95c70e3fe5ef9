package probe

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"strings"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// AuthDriver is an authenticator that uses every host service. It finds a user's password hash in a bucket, and asks
// for the account with two digests of the name. A login of "announcer" announces a change of "ann".
// The user "member" gets a list authorize, and the same bucket has the answers.
type AuthDriver struct{}

// Describe implements auth.Driver.
func (AuthDriver) Describe() auth.Description {
	reads := []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword}
	return auth.Description{Name: "probe", Options: option.NewTable(), Reads: reads, Capabilities: auth.Authorizes}
}

// Open implements auth.Driver.
func (AuthDriver) Open(_ context.Context, _ *option.Settings, h host.Host) (auth.Authenticator, error) {
	return authenticator{host: h}, nil
}

type authenticator struct {
	auth.NoAccounts
	auth.NoTick
	host host.Host
}

func (authenticator) Close(context.Context) error { return nil }

func (p authenticator) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	if a.User == "counted" {
		return p.acceptSecond(ctx, a.User)
	}
	hash, found, err := host.ServicesOf(p.host).Lookup(ctx, "AUTH/users", a.User)
	if !found {
		return auth.Verdict{}, err
	}
	matches, err := host.VerifyPassword(ctx, p.host, string(hash), a.Password)
	if !matches {
		return auth.Verdict{Outcome: auth.Reject}, err
	}
	account, err := p.host.Ask(ctx, host.Request{Subject: "AUTH/account", Body: Digests(a.User)})
	if err == nil && a.User == "announcer" {
		err = p.host.Announce(host.Change{Key: "ann"})
	}
	id := &auth.Identity{User: a.User, Key: a.User, Account: string(account)}
	if a.User == "member" {
		id.Permissions = &auth.Permissions{Subscribe: auth.Subjects{Authorize: []string{"room.>"}}}
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: id}, err
}

// acceptSecond accepts only a user's second login.
func (p authenticator) acceptSecond(ctx context.Context, user string) (auth.Verdict, error) {
	logins, err := host.ServicesOf(p.host).Increment(ctx, user, 1, 0)
	if logins != 2 {
		return auth.Verdict{Outcome: auth.Reject}, err
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: user, Key: user, Account: "APP"}}, nil
}

func (p authenticator) Authorize(ctx context.Context, r *auth.Request) (auth.Decision, error) {
	switch value, found, err := host.ServicesOf(p.host).Lookup(ctx, "AUTH/users", AnswerKey(r)); {
	case !found:
		return auth.Decision{Outcome: auth.NotMine}, err
	case string(value) == "allow":
		return auth.Decision{Outcome: auth.Accept}, nil
	}
	return auth.Decision{Outcome: auth.Reject}, nil
}

// AnswerKey returns the key that holds "allow" or "deny" for a request. A key cannot have wildcards.
func AnswerKey(r *auth.Request) string {
	return strings.NewReplacer("*", "_", ">", "=").Replace(string(r.Action) + "." + r.User + "." + r.Subject)
}

// Digests returns the SHA-256 digest of a name, followed by its HMAC with the key "key".
func Digests(user string) []byte {
	sum := sha256.Sum256([]byte(user))
	mac := hmac.New(sha256.New, []byte("key"))
	mac.Write([]byte(user))
	return mac.Sum(sum[:])
}
