package realm

import (
	"encoding/base64"
	"encoding/json"
	"strings"
	"testing"

	"github.com/nats-io/jwt/v2"
)

// EncodeAt signs claims as if at another time, in Unix seconds.
func EncodeAt(tb testing.TB, claims jwt.Claims, by Key, issued int64) string {
	tb.Helper()
	header, _, _ := strings.Cut(Encode(tb, claims, by), ".")
	claims.Claims().IssuedAt = issued
	payload, err := json.Marshal(claims)
	if err != nil {
		tb.Fatal(err)
	}
	signed := header + "." + base64.RawURLEncoding.EncodeToString(payload)
	signature, err := by.Sign([]byte(signed))
	if err != nil {
		tb.Fatal(err)
	}
	return signed + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// JWTAt is the account's JWT as if it were issued at another time, in Unix seconds.
func (a *Account) JWTAt(issued int64) string {
	return EncodeAt(a.realm.tb, a.Claims, a.realm.Signing, issued)
}

// DeletionAt is a request to delete accounts, issued at a time in Unix seconds.
func (r *Realm) DeletionAt(issued int64, accounts ...string) string {
	claims := jwt.NewGenericClaims(r.Signing.Public)
	claims.Data["accounts"] = accounts
	return EncodeAt(r.tb, claims, r.Signing, issued)
}
