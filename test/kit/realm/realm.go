package realm

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/test/kit/wire"
)

// Key is a key pair with its public half.
type Key struct {
	nkeys.KeyPair
	Public string
}

// NewKey makes a key pair, such as NewKey(tb, nkeys.CreateUser).
func NewKey(tb testing.TB, create func() (nkeys.KeyPair, error)) Key {
	tb.Helper()
	pair, err := create()
	if err != nil {
		tb.Fatal(err)
	}
	public, err := pair.PublicKey()
	if err != nil {
		tb.Fatal(err)
	}
	return Key{pair, public}
}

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
}

// New makes a realm; changes are made to the operator's claims before they are signed.
func New(tb testing.TB, changes ...func(*jwt.OperatorClaims)) *Realm {
	tb.Helper()
	r := &Realm{Key: NewKey(tb, nkeys.CreateOperator), Signing: NewKey(tb, nkeys.CreateOperator), tb: tb}
	r.System = r.Account("SYS")
	claims := jwt.NewOperatorClaims(r.Public)
	claims.Name = "realm"
	claims.SigningKeys.Add(r.Signing.Public)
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
	a := &Account{Key: NewKey(r.tb, nkeys.CreateAccount), realm: r}
	a.Claims = jwt.NewAccountClaims(a.Public)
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
	key := NewKey(a.realm.tb, nkeys.CreateAccount)
	a.Claims.SigningKeys.Add(key.Public)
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
	u := &User{Key: NewKey(a.realm.tb, nkeys.CreateUser), tb: a.realm.tb}
	claims := jwt.NewUserClaims(u.Public)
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
		func(nonce []byte) ([]byte, error) { return u.Sign(nonce) })
}

// Members are the members of CONNECT that log the user in on a connection.
func (u *User) Members(c *wire.Conn) string {
	u.tb.Helper()
	nonce, _ := c.Info()["nonce"].(string)
	signature, err := u.Sign([]byte(nonce))
	if err != nil {
		u.tb.Fatal(err)
	}
	return fmt.Sprintf(`"jwt":%q,"sig":%q`, u.JWT, base64.RawURLEncoding.EncodeToString(signature))
}
