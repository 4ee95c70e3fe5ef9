//go:build unix

package dependencies

import (
	"cmp"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testdb"
)

const (
	createUsers = "CREATE TABLE users (name VARCHAR(20), password VARCHAR(20))"
	addAlice    = "INSERT INTO users VALUES ('alice', 'alice-password')"
	loginEntry  = `auth: [{ driver: sql, config { database: %s, dsn: %q
		query: "SELECT name AS \"user\" FROM users WHERE name = :user AND password = :password" } }]`
)

// postgresFolder returns the folder of a server's socket, which also has its data.
func postgresFolder(db *dbserver.Server) string {
	return strings.TrimPrefix(strings.Fields(db.DSN)[0], "host=")
}

func relayTo(t *testing.T, postgres *dbserver.Server) *relay.Faulty {
	return relay.NewFaulty(t, postgresFolder(postgres)+"/.s.PGSQL.5432")
}

// hostsOf returns the part of a connection string that lists relays.
func hostsOf(relays ...*relay.Faulty) string {
	var hosts, ports []string
	for _, r := range relays {
		host, port, _ := net.SplitHostPort(r.Addr)
		hosts = append(hosts, host)
		ports = append(ports, port)
	}
	return fmt.Sprintf("host=%s port=%s", strings.Join(hosts, ","), strings.Join(ports, ","))
}

// startPostgres starts a database that needs a client certificate and the password in a passfile.
func startPostgres(t *testing.T) (d *dependency, dsn func() string) {
	db := testdb.Start(t, dbserver.Postgres, "shared_buffers=16MB")
	const access = `COPY (VALUES ('local all app scram-sha-256'), ('local all all trust')) TO '%s/data/pg_hba.conf'`
	must(t, db.Execute(t.Context(), createUsers, addAlice, "CREATE ROLE app SUPERUSER LOGIN",
		fmt.Sprintf(access, postgresFolder(db)), "SELECT pg_reload_conf()"))
	first, second, files := relayTo(t, db), relayTo(t, db), newCredentials(t)
	files.secure(tls.RequireAndVerifyClientCert, first, second)
	files.add(func() {
		password := rand.Text()
		must(t, db.Execute(t.Context(), "ALTER ROLE app PASSWORD '"+password+"'"))
		files.write("passfile", []byte("*:*:*:app:"+password+"\n"))
	})
	listed := []*relay.Faulty{first}
	d = &dependency{outages: first, credentials: files, addSecond: func() { listed = append(listed, second) }}
	return d, func() string {
		return fmt.Sprintf("%s user=app dbname=postgres passfile=%s sslmode=verify-full sslnegotiation=direct "+
			"sslrootcert=%s sslcert=%s sslkey=%s", hostsOf(listed...),
			files.path("passfile"), files.path("ca.pem"), files.path("cert.pem"), files.path("key.pem"))
	}
}

// startMySQL starts a database that needs the password in the file "dsn".
func startMySQL(t *testing.T) (d *dependency, dsn func() string) {
	db := testdb.Start(t, dbserver.MariaDB, "innodb-buffer-pool-size=32M")
	must(t, db.Execute(t.Context(), createUsers, addAlice, "CREATE USER app@localhost",
		"GRANT ALL ON *.* TO app@localhost"))
	_, socket, _ := strings.Cut(strings.TrimSuffix(db.DSN, ")/test"), "(")
	network, files := relay.NewFaulty(t, socket), newCredentials(t)
	var current string
	files.add(func() {
		password := rand.Text()
		must(t, db.Execute(t.Context(), "ALTER USER app@localhost IDENTIFIED BY '"+password+"'"))
		current = fmt.Sprintf("app:%s@tcp(%s)/test", password, network.Addr)
		files.write("dsn", []byte(current))
	})
	return &dependency{outages: network, credentials: files}, func() string { return current }
}

func asStore(d *dependency, options func() string) *dependency {
	d.finding = "store:main"
	d.stream = true
	d.shared = true
	d.work = newLedger().work
	d.config = func(b *broker) string {
		return fmt.Sprintf(`storage { main { %s, timeout: %q } }`, options(), b.timeout)
	}
	return d
}

func postgresStore(t *testing.T) *dependency {
	d, dsn := startPostgres(t)
	return asStore(d, func() string { return fmt.Sprintf("driver: postgres, dsn: %q", dsn()) })
}

func postgresStoreInAPlugin(t *testing.T) *dependency {
	d, dsn := startPostgres(t)
	asStore(d, nil)
	d.config = func(b *broker) string {
		return fmt.Sprintf(`storage { main { process: %q, args: [plugin, serve, storage/postgres]
			config { dsn: %q, timeout: %q } } }`, cmp.Or(d.release, server.Binary(t)), dsn(), b.timeout)
	}
	return d
}

func mysqlStore(t *testing.T) *dependency {
	d, _ := startMySQL(t)
	return asStore(d, func() string { return fmt.Sprintf("driver: mysql, dsn_file: %q", d.credentials.path("dsn")) })
}

func asLogins(d *dependency, database string, dsn func() string) *dependency {
	d.finding = "auth:sql"
	d.work = logInAsAlice
	d.config = func(*broker) string { return fmt.Sprintf(loginEntry, database, dsn()) }
	return d
}

func postgresLogins(t *testing.T) *dependency {
	d, dsn := startPostgres(t)
	return asLogins(d, "postgres", dsn)
}

func mysqlLogins(t *testing.T) *dependency {
	d, dsn := startMySQL(t)
	return asLogins(d, "mysql", dsn)
}

func TestReloadKeepsLoginsWorkingWhileThePassfileIsCutOff(t *testing.T) {
	t.Parallel()
	for _, hosts := range []string{"one host", "two hosts"} {
		t.Run(hosts, func(t *testing.T) {
			t.Parallel()
			d := postgresLogins(t)
			if hosts == "two hosts" {
				d.addSecond()
			}
			c := startCluster(t, d, 1)
			whole := d.credentials.files["passfile"]
			for _, length := range []int{len(whole) - 5, 5, 0} {
				d.credentials.write("passfile", whole[:length])
				c.reloads()
				c.recovers()
			}
		})
	}
}

func TestDoctorAdvisesToCorrectAPasswordThatTheDatabaseRefuses(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "mysql", "postgres in a plugin"} {
		for _, servers := range []int{1, 3} {
			t.Run(fmt.Sprint(name, "/", servers), func(t *testing.T) {
				t.Parallel()
				d := stores[name](t)
				c := startCluster(t, d, servers)
				files, old := d.credentials, maps.Clone(d.credentials.files)
				d.Refuse()
				files.issue[len(files.issue)-1]() // the password
				current := maps.Clone(files.files)
				for file, text := range old {
					files.write(file, text)
				}
				d.Restore()
				b := c.brokers[0]
				c.eventually(func() error {
					_ = d.work(b) // a store in a plugin notices the outage when it writes
					doctor := server.Command(t, server.Binary(t), "doctor", "-c", "server.conf")
					doctor.Dir = b.dir
					out, _ := doctor.Output() // it exits with 1
					text := strings.Join(strings.Fields(string(out)), " ")
					if !strings.Contains(text, "Correct the user and the password") || strings.Contains(text, "Free") {
						return fmt.Errorf("doctor says: %s", out)
					}
					return nil
				})
				for file, text := range current {
					files.write(file, text)
				}
				c.recovers()
			})
		}
	}
}
