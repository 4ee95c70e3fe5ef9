//go:build unix

package dependencies

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/nats-io/nats.go"
)

// asDecisions has a driver decide the subjects of a configured user. It must allow only the user's name.
func asDecisions(d *dependency, driver string, settings func() string) *dependency {
	d.finding = "auth:" + driver
	d.config = func(*broker) string {
		return fmt.Sprintf(`auth: [{ driver: userpass }, { driver: %s, config { %s } }]
			authorization { users: [{ user: alice, password: pw, permissions { publish { authorize: "*" } } }] }`,
			driver, settings())
	}
	d.work = func(b *broker) error {
		quiet := nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {})
		return b.with(func(nc *nats.Conn) error {
			for _, subject := range []string{"alice", "bob"} {
				if err := errors.Join(nc.Publish(subject, nil), nc.FlushTimeout(attempt)); err != nil {
					return err
				}
				if refused := errors.Is(nc.LastError(), nats.ErrPermissionViolation); refused != (subject == "bob") {
					b.cluster.t.Fatalf("%s, on the subject %s: %v", b.name, subject, nc.LastError())
				}
			}
			return nil
		}, nats.UserInfo("alice", "pw"), quiet)
	}
	return d
}

func webDecisions(t *testing.T) *dependency {
	d, url := serveWeb(t, tls.RequireAndVerifyClientCert, func(w http.ResponseWriter, r *http.Request) {
		var posted struct{ User, Subject string }
		if json.NewDecoder(r.Body).Decode(&posted) != nil || posted.User != posted.Subject {
			w.WriteHeader(http.StatusForbidden)
		}
		fmt.Fprint(w, `{"result": "allow"}`)
	})
	settings := func() string { return fmt.Sprintf("authorize_url: %q, %s", url, d.credentials.tlsOptions()) }
	return asDecisions(d, "http", settings)
}

const decisionSettings = `database: %s, dsn: %q
	authorize_query: "SELECT NOT :wildcard FROM users WHERE name = :subject"`

func postgresDecisions(t *testing.T) *dependency {
	d, dsn := startPostgres(t)
	return asDecisions(d, "sql", func() string { return fmt.Sprintf(decisionSettings, "postgres", dsn()) })
}

func mysqlDecisions(t *testing.T) *dependency {
	d, dsn := startMySQL(t)
	return asDecisions(d, "sql", func() string { return fmt.Sprintf(decisionSettings, "mysql", dsn()) })
}

func TestASubjectThatPostgresCannotCastIsRefused(t *testing.T) {
	t.Parallel()
	const settings = `database: postgres, dsn: %q
		authorize_query: "SELECT replace(:subject, 'alice', '1')::int WHERE :queue::text IS NULL"`
	d, dsn := startPostgres(t)
	startCluster(t, asDecisions(d, "sql", func() string { return fmt.Sprintf(settings, dsn()) }), 1).recovers()
}
