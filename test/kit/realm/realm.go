package realm

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/wire"
)

// Encode signs claims.
func Encode(tb testing.TB, claims jwt.Claims, by Key) string {
	tb.Helper()
	text, err := claims.Encode(by)
	if err != nil {
		tb.Fatal(err)
	}
	return text
}

// Realm is an operator with a system account.
type Realm struct {
	Key
	// Signing is a signing key of the operator; it signs the accounts.
	Signing Key
	System  *Account
	// JWT is the operator's.
	JWT string
	tb  testing.TB

	kind Kind
	made [256]atomic.Int32 // keys, by their role
}

// New makes a realm of the kind that KindVariable names.
func New(tb testing.TB, changes ...func(*jwt.OperatorClaims)) *Realm {
	tb.Helper()
	return Kind(cmp.Or(os.Getenv(KindVariable), string(Ed25519))).New(tb, changes...)
}

// New makes a realm; changes are made to the operator's claims before they are signed.
func (k Kind) New(tb testing.TB, changes ...func(*jwt.OperatorClaims)) *Realm {
	tb.Helper()
	r := &Realm{kind: k, tb: tb}
	r.Key = r.NewKey(nkeys.PrefixByteOperator)
	r.Signing = r.NewKey(nkeys.PrefixByteOperator)
	r.System = r.Account("SYS")
	claims := jwt.NewOperatorClaims(r.Full)
	claims.Name = "realm"
	claims.SigningKeys.Add(r.Signing.Full)
	claims.SystemAccount = r.System.Public
	for _, change := range changes {
		change(claims)
	}
	r.JWT = Encode(tb, claims, r.Key)
	return r
}

// Config is a configuration with this resolver, and with the accounts preloaded.
func (r *Realm) Config(resolver string, preload ...*Account) string {
	var config strings.Builder
	fmt.Fprintf(&config, "operator: %s\nresolver: %s\n", r.JWT, resolver)
	if len(preload) > 0 {
		config.WriteString("resolver_preload {\n")
		for _, a := range preload {
			fmt.Fprintf(&config, "  %s: %s\n", a.Public, a.JWT())
		}
		config.WriteString("}\n")
	}
	return config.String()
}

// Memory is a configuration with the system account and these in memory.
func (r *Realm) Memory(accounts ...*Account) string {
	return r.Config("MEMORY", append([]*Account{r.System}, accounts...)...)
}

// Account is an account of the realm. Its claims may be changed between one JWT and the
// next.
type Account struct {
	Key
	Claims *jwt.AccountClaims
	realm  *Realm

	mu   sync.Mutex // guards what follows
	text string     // the JWT made last
	said string     // by it
}

// Account makes an account without limits.
func (r *Realm) Account(name string) *Account {
	r.tb.Helper()
	return r.AccountOf(name, r.NewKey(nkeys.PrefixByteAccount))
}

// AccountOf makes an account without limits that has this key.
func (r *Realm) AccountOf(name string, key Key) *Account {
	a := &Account{Key: key, realm: r}
	a.Claims = jwt.NewAccountClaims(a.Full)
	a.Claims.Name = name
	return a
}

// Copy is the same account with claims of its own.
func (a *Account) Copy() *Account {
	claims := *a.Claims
	return &Account{Key: a.Key, Claims: &claims, realm: a.realm}
}

// JWT is the account's, as it is now. It stays the same as long as the claims do.
func (a *Account) JWT() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.text == "" || said(a.realm.tb, a.Claims) != a.said {
		a.said = said(a.realm.tb, a.Claims)
		a.text = Encode(a.realm.tb, a.Claims, a.realm.Signing)
	}
	return a.text
}

// said is what claims say, but for what signing them adds.
func said(tb testing.TB, claims *jwt.AccountClaims) string {
	bare := *claims
	bare.ClaimsData = jwt.ClaimsData{Name: claims.Name, Expires: claims.Expires}
	bare.GenericFields = jwt.GenericFields{Tags: claims.Tags}
	text, err := json.Marshal(bare)
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

// SigningKey adds a signing key to the account.
func (a *Account) SigningKey() Key {
	key := a.realm.NewKey(nkeys.PrefixByteAccount)
	a.Claims.SigningKeys.Add(key.Full)
	return key
}

// Rotate gives the account a new post-quantum key of its own, which it returns. The account keeps its ID.
func (a *Account) Rotate() Key {
	key := NewKeyOf(a.realm.tb, nkeys.PrefixByteAccount, nkeys.AlgMLDSA44)
	if err := a.Claims.SetPrincipal(key.Full); err != nil {
		a.realm.tb.Fatal(err)
	}
	return key
}

// User is a user with its JWT.
type User struct {
	Key
	JWT string
	tb  testing.TB
}

// User makes a user signed by the account, after changes to its claims.
func (a *Account) User(changes ...func(*jwt.UserClaims)) *User { return a.UserBy(a.Key, changes...) }

// UserBy makes a user of the account signed by another key.
func (a *Account) UserBy(signer Key, changes ...func(*jwt.UserClaims)) *User {
	a.realm.tb.Helper()
	u := &User{Key: a.realm.NewKey(nkeys.PrefixByteUser), tb: a.realm.tb}
	if !signer.Algorithm().IsPostQuantum() { // it cannot sign a post-quantum user
		u.Key = NewKey(a.realm.tb, nkeys.CreateUser)
	}
	claims := jwt.NewUserClaims(u.Full)
	if signer.Public != a.Public {
		claims.IssuerAccount = a.Public
	}
	for _, change := range changes {
		change(claims)
	}
	u.JWT = Encode(a.realm.tb, claims, signer)
	return u
}

// Showing is the user with another JWT than its own.
func (u *User) Showing(token string) *User { return &User{Key: u.Key, JWT: token, tb: u.tb} }

// Option logs the user in with nats.go.
func (u *User) Option() nats.Option {
	return nats.UserJWT(
		func() (string, error) { return u.JWT, nil },
		u.SignNonce)
}

// Members are the members of CONNECT that log the user in on a connection.
func (u *User) Members(c *wire.Conn) string {
	u.tb.Helper()
	nonce, _ := c.Info()["nonce"].(string)
	signature, err := u.SignNonce([]byte(nonce))
	if err != nil {
		u.tb.Fatal(err)
	}
	return fmt.Sprintf(`"jwt":%q,"sig":%q`, u.JWT, base64.RawURLEncoding.EncodeToString(signature))
}
