//go:build unix

package dependencies

import (
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/sso"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// serveWeb starts a web service, and returns it as a dependency together with its https URL.
func serveWeb(t *testing.T, clients tls.ClientAuthType, handler http.HandlerFunc) (*dependency, string) {
	service := httptest.NewServer(handler)
	t.Cleanup(service.Close)
	return behindTLS(t, clients, service.URL)
}

func behindTLS(t *testing.T, clients tls.ClientAuthType, url string) (*dependency, string) {
	network := relay.NewFaulty(t, strings.TrimPrefix(url, "http://"))
	d := &dependency{outages: network, credentials: newCredentials(t)}
	d.credentials.secure(clients, network)
	return d, "https://" + network.Addr
}

// logInAsAlice is the work of the backends that know a user with a password.
func logInAsAlice(b *broker) error {
	if err := b.logIn(nats.UserInfo("alice", "alice-password")); err != nil {
		return err
	}
	return b.refuses("a wrong password", nats.UserInfo("alice", "wrong"))
}

func webLogins(t *testing.T) *dependency {
	d, url := serveWeb(t, tls.RequireAndVerifyClientCert, func(w http.ResponseWriter, r *http.Request) {
		var posted struct{ Password string }
		if json.NewDecoder(r.Body).Decode(&posted) != nil || posted.Password != "alice-password" {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, `{"result":"allow"}`)
	})
	d.finding = "auth:http"
	d.work = logInAsAlice
	d.config = func(*broker) string {
		return fmt.Sprintf(`auth: [{ driver: http, config { url: %q, %s } }]`, url, d.credentials.tlsOptions())
	}
	return d
}

func directoryLogins(t *testing.T) *dependency {
	testsize.ExtendedOnly(t)
	directory := strings.TrimPrefix(sso.StartDirectory(t).URL, "ldap://")
	first, second := relay.NewFaulty(t, directory), relay.NewFaulty(t, directory)
	d := &dependency{finding: "auth:ldap", work: logInAsAlice, outages: first, credentials: newCredentials(t)}
	d.credentials.secure(tls.NoClientCert, first, second)
	urls := fmt.Sprintf(`"ldaps://%s"`, first.Addr)
	d.addSecond = func() { urls += fmt.Sprintf(`, "ldaps://%s"`, second.Addr) }
	d.config = func(*broker) string {
		return fmt.Sprintf(`accounts { APP {} }
			auth: [{ driver: ldap, config { url: [%s], %s, rules: [{ account: APP }]
				user_dn: "uid={{user()}},ou=people,dc=example,dc=com" } }]`, urls, d.credentials.caOption())
	}
	return d
}

// tokenLogins has a provider that signs with a new key for each login, so that each needs it.
func tokenLogins(t *testing.T) *dependency {
	issuer := sso.StartIssuer(t)
	d, url := serveWeb(t, tls.NoClientCert, issuer.ServeHTTP)
	d.finding = "auth:oidc"
	d.config = func(*broker) string {
		return fmt.Sprintf(`accounts { APP {} }
			auth: [{ driver: oidc, config { issuer: %q, jwks_url: "%s/keys", %s, audience: %s
				key_cooldown: "1ms", rules: [{ account: APP }] } }]`,
			issuer.URL, url, d.credentials.caOption(), sso.Audience)
	}
	d.work = func(b *broker) error {
		key := sso.NewKey(t, rand.Text())
		issuer.Publish(key.Public())
		return b.logIn(nats.Token(issuer.TokenBy(key, nil)))
	}
	return d
}

// accountResolver makes a new account for each login, so that each needs the resolver.
func accountResolver(t *testing.T) *dependency {
	operator := realm.New(t)
	var accounts sync.Map
	accounts.Store("accounts", "")
	accounts.Store(operator.System.Public, operator.System.JWT())
	d, url := serveWeb(t, tls.RequireAndVerifyClientCert, func(w http.ResponseWriter, r *http.Request) {
		document, _ := accounts.Load(path.Base(r.URL.Path))
		fmt.Fprint(w, document)
	})
	d.finding = "auth:jwt"
	d.config = func(*broker) string {
		resolver := operator.Config(`URL("` + url + `/accounts/")`)
		return fmt.Sprintf("%sresolver_tls { %s }", resolver, d.credentials.tlsOptions())
	}
	d.work = func(b *broker) error {
		account := operator.Account("tenant")
		accounts.Store(account.Public, account.JWT())
		err := b.logIn(account.User().Option())
		_ = b.logIn(operator.System.User().Option()) // a login that needs no lookup must not hide an outage
		return err
	}
	return d
}

// storeAndAwait publishes a message to the stream, and waits for its effect.
func storeAndAwait(b *broker, hasArrived func(payload string) bool) error {
	payload := rand.Text()
	err := b.withJetStream(func(js nats.JetStreamContext) error {
		_, err := js.Publish("ORDERS", []byte(payload))
		return err
	})
	for deadline := time.Now().Add(attempt); err == nil && !hasArrived(payload); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			return errors.New("the message has not arrived")
		}
	}
	return err
}

func objectStore(t *testing.T) *dependency {
	bucket := s3test.NewFake(t)
	d, url := behindTLS(t, tls.NoClientCert, bucket.URL)
	d.finding = "store:main"
	d.stream = true
	d.config = func(b *broker) string {
		return fmt.Sprintf(`storage { main { driver: tiered, keep_local: "100ms", local { driver: file, dir: main }
			objects { driver: s3, %s, %s, region: local, timeout: %q } } }`,
			s3test.Settings(url), d.credentials.caOption(), b.timeout)
	}
	d.work = func(b *broker) error {
		before := len(bucket.Objects())
		return storeAndAwait(b, func(string) bool { return len(bucket.Objects()) > before })
	}
	return d
}

func webhookReceiver(t *testing.T) *dependency {
	var received sync.Map
	d, url := serveWeb(t, tls.RequireAndVerifyClientCert, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // a part of it matches no payload
		received.Store(string(body), true)
	})
	d.finding = "webhooks:hook"
	d.stream = true
	d.config = func(b *broker) string {
		return fmt.Sprintf(`modules { webhooks { endpoints: [{ name: hook, stream: ORDERS, consumer: hook, url: %q, %s
			timeout: %q, secrets: ["whsec_%s"] }] } }`,
			url, d.credentials.tlsOptions(), timeout, strings.Repeat("A", 32))
	}
	d.work = func(b *broker) error {
		return storeAndAwait(b, func(payload string) bool {
			_, found := received.Load(payload)
			return found
		})
	}
	return d
}
