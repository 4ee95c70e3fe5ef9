package sso

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"io"
	"log"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Audience is the aud claim of an Issuer's tokens.
const Audience = "trellis"

// Claims is the payload of a token.
type Claims map[string]any

// Issuer is an OpenID Connect provider that serves discovery and its keys over HTTPS.
type Issuer struct {
	URL    string
	CAFile string
	// Key is published at the start, and signs the tokens of Token.
	Key jose.JSONWebKey

	tb testing.TB

	mu        sync.Mutex // guards the fields below
	published []jose.JSONWebKey
	override  http.HandlerFunc
	requests  int
}

// StartIssuer starts an issuer that ends with the test.
func StartIssuer(tb testing.TB) *Issuer {
	tb.Helper()
	certFile, keyFile := Certificate(tb)
	cert, err := tls.LoadX509KeyPair(certFile, keyFile)
	check(tb, err)
	i := &Issuer{CAFile: certFile, Key: NewKey(tb, "first"), tb: tb}
	i.Publish(i.Key.Public())
	s := httptest.NewUnstartedServer(i)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{cert}}
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // tests break handshakes on purpose
	i.URL = "https://" + s.Listener.Addr().String()
	s.StartTLS()
	tb.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return i
}

// NewKey returns a private ES256 key.
func NewKey(tb testing.TB, id string) jose.JSONWebKey {
	tb.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(tb, err)
	return jose.JSONWebKey{Key: key, KeyID: id, Algorithm: string(jose.ES256), Use: "sig"}
}

// Publish replaces the issuer's key set.
func (i *Issuer) Publish(keys ...jose.JSONWebKey) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.published = keys
}

// Override answers all requests with handler, or normally again if it is nil.
func (i *Issuer) Override(handler http.HandlerFunc) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.override = handler
}

// Unavailable is a handler for Override.
func Unavailable(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusServiceUnavailable)
}

// Requests returns the number of requests so far. A fetch with discovery makes two.
func (i *Issuer) Requests() int {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.requests
}

func (i *Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	i.requests++
	override, keys := i.override, i.published
	i.mu.Unlock()
	switch {
	case override != nil:
		override(w, r)
	case r.URL.Path == "/.well-known/openid-configuration":
		_ = json.NewEncoder(w).Encode(map[string]string{"issuer": i.URL, "jwks_uri": i.URL + "/keys"})
	case r.URL.Path == "/keys":
		_ = json.NewEncoder(w).Encode(jose.JSONWebKeySet{Keys: keys})
	default:
		http.NotFound(w, r)
	}
}

// Token returns a token for the subject "alice" that is valid for a day. The claims replace these defaults, and a nil
// value removes a claim.
func (i *Issuer) Token(claims Claims) string {
	i.tb.Helper()
	return i.TokenBy(i.Key, claims)
}

// TokenBy is Token with another key, whose Algorithm must be set.
func (i *Issuer) TokenBy(key jose.JSONWebKey, claims Claims) string {
	i.tb.Helper()
	all := Claims{"iss": i.URL, "aud": Audience, "sub": "alice", "exp": time.Now().Add(24 * time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	check(i.tb, err)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.SignatureAlgorithm(key.Algorithm), Key: key}, nil)
	check(i.tb, err)
	signed, err := signer.Sign(payload)
	check(i.tb, err)
	token, err := signed.CompactSerialize()
	check(i.tb, err)
	return token
}
