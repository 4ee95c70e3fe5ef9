//go:build integration

package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/sdk/conformance/dbserver"
	"github.com/trellismq/trellis/test/kit/testdb"
)

// folderOf returns the directory with the socket and the data of a PostgreSQL server.
func folderOf(s *dbserver.Server) string {
	return strings.TrimPrefix(strings.Fields(s.DSN)[0], "host=")
}

func TestAConsumerWaitsWhileOnlyALaggingStandbyAnswers(t *testing.T) {
	t.Parallel()
	for setting, reason := range map[string]string{
		"": "server is in standby mode", "target_session_attrs=any": "it may be a standby that lags",
	} {
		t.Run(reason, func(t *testing.T) {
			t.Parallel()
			primary, standby := testdb.Start(t, dbserver.Postgres), testdb.Start(t, dbserver.Postgres)
			dsn := fmt.Sprintf("%s host=%s,%s %s", primary.DSN, folderOf(primary), folderOf(standby), setting)
			s := startTiered(t, fmt.Sprintf("main { driver: postgres, dsn: %q }", dsn))
			s.create(-1)
			_, err := s.js.CreateConsumer(t.Context(), "S", jetstream.ConsumerConfig{Durable: "C", AckWait: time.Hour})
			s.must(err)
			s.publish(1, 3)
			s.Stop()
			primary.Kill()
			standby.Kill()
			data := folderOf(standby) + "/data"
			s.must(os.Rename(data, data+".unused"))
			s.must(exec.Command("cp", "-a", folderOf(primary)+"/data", data).Run())
			s.must(os.Remove(data + "/postmaster.pid"))
			s.must(os.WriteFile(data+"/standby.signal", nil, 0o644))
			s.must(standby.Run())
			s.must(primary.Run())
			s.start()
			s.publish(4, 6)

			socket, aside := folderOf(primary)+"/.s.PGSQL.5432", folderOf(primary)+"/.s.PGSQL.5433"
			s.must(os.Rename(socket, aside))
			primary.DSN += " port=5433"
			s.must(primary.Execute(t.Context(),
				"SELECT pg_terminate_backend(pid, 30000) FROM pg_stat_activity WHERE application_name LIKE 'trellis%'"))
			deliveries := s.inbox()
			s.must(s.js.Conn().PublishRequest("$JS.API.CONSUMER.MSG.NEXT.S.C", deliveries.Subject, []byte("7")))
			s.WaitFor(reason)
			s.must(os.Rename(aside, socket))
			retry(t, func() error {
				_, err := s.js.Publish(t.Context(), "S", tieredBody(7), jetstream.WithMsgID("7"))
				return err
			})
			for seq := 1; seq <= 7; seq++ {
				if m := s.next(deliveries); string(m.Data) != string(tieredBody(seq)) {
					t.Fatalf("delivery %d is %s %v", seq, m.Reply, m.Header)
				}
			}
		})
	}
}
