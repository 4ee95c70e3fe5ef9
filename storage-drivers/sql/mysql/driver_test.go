package mysql

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowtest"
	"github.com/trellismq/trellis/test/kit/relay"
	"github.com/trellismq/trellis/test/kit/testdb"
	"github.com/trellismq/trellis/test/kit/testrun"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// server is nil if none is installed.
var server *dbserver.Server

func TestMain(m *testing.M) {
	start := func() (*dbserver.Server, error) { return testdb.Shared(dbserver.MariaDB) }
	os.Exit(testrun.InMemory(func() int { return rowtest.Main(m, start, &server) }))
}

var subject = func() rowtest.Subject {
	s := rowtest.Served(Driver{}, func() *dbserver.Server { return server })
	s.Break = []string{"CREATE TRIGGER {broken} BEFORE UPDATE ON {store} FOR EACH ROW SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'broken'"}
	s.Mend = []string{"DROP TRIGGER {broken}"}
	s.KeepRows = []string{"CREATE TRIGGER {kept} BEFORE DELETE ON {records} FOR EACH ROW SIGNAL SQLSTATE '45000'"}
	s.FreeRows = []string{"DROP TRIGGER {kept}"}
	return s
}()

func TestConformance(t *testing.T) {
	suite := subject.Suite()
	suite.Invalid = map[string]string{
		"another sync":       `{"dsn": "x", "sync": "never"}`,
		"no readers":         `{"dsn": "x", "readers": 0}`,
		"a prefix with dots": `{"dsn": "x", "prefix": "public.t_"}`,
		"a prefix of SQL":    `{"dsn": "x", "prefix": "t; DROP TABLE x; --"}`,
		"a file's":           `{"dsn": "x", "file": "a.db"}`,
	}
	suite.Histories = testsize.Pick(4, 30)
	storagetest.Run(t, suite)
}

func TestTables(t *testing.T) { subject.Tables(t) }

func TestServerKilled(t *testing.T) {
	testsize.ExtendedOnly(t)
	subject.Killed(t, dbserver.MariaDB)
}

func serverSocket(t *testing.T) string {
	subject.Settings(t) // skips without a server
	config, err := mysql.ParseDSN(server.DSN)
	if err != nil {
		t.Fatal(err)
	}
	if config.Net != "unix" {
		t.Skip("NOT TESTED: the traffic to the database, over TCP")
	}
	return config.Addr
}

func TestReadsTransferLittleMoreThanTheyDeliver(t *testing.T) { subject.Transfers(t, serverSocket(t)) }

func TestACommitTakesOneRoundTrip(t *testing.T) {
	t.Parallel()
	subject.RoundTrips(t, serverSocket(t))
}

func TestAbandonedReadsKeepTheirConnections(t *testing.T) {
	t.Parallel()
	link, err := relay.Start(serverSocket(t), 4*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer link.Close()
	subject.AbandonedReads(t, link)
}

func TestNothingIsStoredBehindAFailedFence(t *testing.T) {
	t.Parallel()
	subject.Fence(t)
}

func TestTheFenceHoldsWithOneStatementPerQuery(t *testing.T) {
	t.Parallel()
	single := subject
	single.Settings = func(t testing.TB) string {
		return strings.Replace(subject.Settings(t), `/test"`, `/test?multiStatements=false"`, 1)
	}
	single.Fence(t)
}

func TestRemovals(t *testing.T) { subject.Removals(t, testsize.Pick(5, 8)) }

func BenchmarkPurge(b *testing.B) { subject.BenchmarkPurge(b) }

func BenchmarkStore(b *testing.B) { subject.Benchmark(b) }
