package script

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Settings are those of all drivers.
const Settings = `{"greeting": "hello"}`

var greeting = option.Text("greeting").Required()

var table = option.NewTable(greeting)

// opened is what every driver checks when it is opened.
func opened(s *option.Settings, h host.Host) error {
	if got := greeting.Get(s); got != "hello" {
		return fmt.Errorf("the greeting is %q", got)
	}
	if !h.Now().Truncate(time.Hour).Equal(Now) {
		return fmt.Errorf("it is %v", h.Now())
	}
	return nil
}

// Now is the broker's time.
var Now = time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)

// unexpected is what a driver answers to a question that is not in the script.
func unexpected(question any) error { return fmt.Errorf("nobody asks that: %+v", question) }

// Gate is the authenticator.
type Gate struct{}

// Describe implements auth.Driver.
func (Gate) Describe() auth.Description {
	return auth.Description{
		Name: "gate", Summary: "Says what the script says", Options: table, Tick: time.Hour,
		Reads: []auth.AttemptField{
			auth.ReadsUser, auth.ReadsPassword, auth.ReadsToken, auth.ReadsNKey, auth.ReadsSignature, auth.ReadsJWT, auth.ReadsTLS, auth.ReadsRemote,
		},
		Capabilities: auth.NeedsNonce | auth.ResolvesAccounts | auth.KeepsDocuments | auth.Reviews,
	}
}

// Open implements auth.Driver.
func (Gate) Open(_ context.Context, s *option.Settings, h host.Host) (auth.Authenticator, error) {
	return &gate{h}, opened(s, h)
}

type gate struct{ host host.Host }

// certificate is one that a client shows.
func certificate() *x509.Certificate {
	der, err := base64.StdEncoding.DecodeString(clientCertificate)
	if err != nil {
		panic(err)
	}
	c, err := x509.ParseCertificate(der)
	if err != nil {
		panic(err)
	}
	return c
}

// Attempts are what the authenticator is asked about. It lets the first one in and rejects the second, does not know the third, fails at the fourth, and asks the
// broker about the last.
func Attempts() []*auth.Attempt {
	return []*auth.Attempt{{
		ID: 7, Type: auth.WebSocket, Remote: netip.MustParseAddrPort("[2001:db8::1]:50123"),
		User: "ann", Password: "ann-secret", Token: "token", NKey: "UANN", Signature: "c2lnbmVk", JWT: "e30.e30.c2ln", Nonce: []byte("nonce"),
		Name: "till 4", Lang: "go", Version: "1.2.3", Protocol: 1,
		TLS:    &auth.TLSState{PeerCertificates: []*x509.Certificate{certificate()}, MapUser: true, Version: 0x304, Cipher: 0x1301},
		Proxy:  "UPROXY",
		Before: identity(), Judged: &auth.Verdict{Outcome: auth.Reject, Reason: auth.OutsideHours, Detail: "closed", Account: "SHOP", Missing: "BANK"},
		Default: true,
	}, {ID: 8, User: "bob"}, {ID: 9, User: "eve"}, {ID: 10, User: "mallory"}, {ID: 11, User: "asks"}}
}

func identity() *auth.Identity {
	return &auth.Identity{
		User: "ann", Name: "Ann", Renamed: true, Account: "SHOP",
		Permissions: &auth.Permissions{
			Publish:   auth.Subjects{Allow: []string{"orders.>", "_INBOX.>"}, Deny: []string{"orders.secret"}},
			Subscribe: auth.Subjects{Allow: []string{}, Deny: []string{"bills queue"}},
			Responses: &auth.Responses{Max: 5, Expires: time.Minute},
		},
		Limits: auth.Limits{MaxPayload: 1000, MaxSubscriptions: -1}, Expires: Now.Add(time.Hour), Tags: []string{"till", "north"},
		Issuer: "AISSUER", Bearer: true, Delegated: true, Key: "UANN", Proof: "sum", Generation: 3, Driver: "gate",
	}
}

// Authenticate implements auth.Authenticator.
func (g *gate) Authenticate(ctx context.Context, a *auth.Attempt) (auth.Verdict, error) {
	for i, known := range Attempts() {
		if reflect.DeepEqual(a, known) {
			return g.judge(ctx, i)
		}
	}
	return auth.Verdict{}, unexpected(a.ID)
}

func (g *gate) judge(ctx context.Context, attempt int) (auth.Verdict, error) {
	switch attempt {
	case 0:
		return auth.Verdict{Outcome: auth.Accept, Identity: identity()}, nil
	case 1:
		return auth.Verdict{Outcome: auth.Reject, Reason: auth.Revoked, Detail: "gone", Account: "SHOP", Missing: "BANK"}, nil
	case 2:
		return auth.Verdict{Outcome: auth.NotMine}, nil
	case 3:
		return auth.Verdict{Account: "SHOP"}, errors.New("out of order")
	}
	return auth.Verdict{Outcome: auth.Reject, Detail: "the broker answers as it should"}, g.ask(ctx)
}

func account() *auth.Account {
	return &auth.Account{
		Name: "SHOP", Label: "The shop", Tags: []string{"north"}, Expires: Now.Add(time.Hour),
		Limits:             auth.AccountLimits{MaxConnections: 1, MaxSubscriptions: 2, MaxPayload: 3, MaxLeafnodes: -1},
		DefaultPermissions: identity().Permissions, Reserved: []string{"$SHOP"},
		Exports: []auth.Export{{
			Service: true, Subject: "prices.*", TokenPosition: 2, Private: true, Signers: []string{"ASIGNER"}, Revoked: map[string]time.Time{"*": Now},
			Response: auth.ChunkedResponse, Threshold: time.Second, Latency: &auth.Latency{Subject: "latency", Sampling: 50}, AllowTrace: true,
		}},
		Imports: []auth.Import{{
			Service: true, Account: "BANK", Subject: "pay.*", To: "bank.*", Prefix: "from", Share: true, AllowTrace: true,
			Activation: &auth.Activation{Signer: "ASIGNER", Subject: "pay.>", Issued: Now, Expires: Now.Add(time.Hour)},
		}},
		Mappings: []auth.Mapping{{Source: "old.*", Destinations: []auth.Destination{{Subject: "new.$1", Weight: 80, Cluster: "north"}}}},
		Trace:    &auth.Trace{Destination: "traces", Sampling: 10},
		Streams: []auth.StreamLimits{{
			Tier: "R3", MaxMemory: 1, MaxStorage: 2, MaxStreams: 3, MaxConsumers: 4, MaxAckPending: 5, MaxStreamMemory: 6, MaxStreamStorage: 7, BytesRequired: true,
		}},
	}
}

// Resolve implements auth.Accounts: there is the account SHOP.
func (*gate) Resolve(_ context.Context, name string) (*auth.Account, error) {
	if name != "SHOP" {
		return nil, fmt.Errorf("%s: %w", name, auth.ErrUnknownAccount)
	}
	return account(), nil
}

// Document implements auth.Accounts.
func (*gate) Document(_ context.Context, name string) ([]byte, error) {
	if name != "SHOP" {
		return nil, unexpected(name)
	}
	return []byte("document"), nil
}

// Save implements auth.Accounts: documents of SHOP are taken from other servers, others break a rule.
func (*gate) Save(_ context.Context, name string, document []byte, by auth.Origin) (auth.Saved, error) {
	switch {
	case string(document) != "document":
		return auth.Saved{}, unexpected(document)
	case name == "SHOP" && by == auth.Copied:
		return auth.Saved{Account: "SHOP", Skipped: true, Changed: true}, nil
	}
	return auth.Saved{}, &auth.DocumentError{Account: "OTHER", Invalid: true, Err: errors.New("no signature")}
}

// List implements auth.Accounts.
func (*gate) List(context.Context) ([]auth.Kept, error) {
	return []auth.Kept{{Account: "BANK", Sum: [32]byte{1, 2, 31: 3}}, {Account: "SHOP", Sum: [32]byte{4}}}, nil
}

// Delete implements auth.Accounts.
func (*gate) Delete(_ context.Context, request []byte) (auth.Deleted, error) {
	if string(request) != "request" {
		return auth.Deleted{}, unexpected(request)
	}
	return auth.Deleted{By: "OOPERATOR", Accounts: []string{"BANK", "SHOP"}, Failed: 1}, nil
}

// Tick implements auth.Ticker.
func (*gate) Tick(context.Context) error { return errors.New("nothing to do") }

// Close implements auth.Authenticator.
func (*gate) Close(context.Context) error { return nil }

// clientCertificate is that of ann, in DER.
const clientCertificate = "MIIBMjCB5aADAgECAhQV0TDM7cpFSUG+/qIz78yV3+ukHjAFBgMrZXAwDjEMMAoGA1UEAwwDYW5uMCAXDTI2MTIyMjE3MjQ0NloYDzIxMjYxMTI4MTcyNDQ2WjAOMQwwCgYDVQQDDANhbm4wKjAFBgMrZXADIQBoVo0vl/HIrY1ERQv1v0a1kl3aZHeR1meCvGUeaUMfqKNTMFEwHQYDVR0OBBYEFP3qEH0EkQKkTIoL7Ol1t9bqG0ZMMB8GA1UdIwQYMBaAFP3qEH0EkQKkTIoL7Ol1t9bqG0ZMMA8GA1UdEwEB/wQFMAMBAf8wBQYDK2VwA0EAbODci8weXALvN767/vdsVPCw1VIuGvozqnhtF+pZQRuaeWOBHNmh7GHVMe7Kdf9qRZcjJjeBg9SB46l8I//YBA=="
