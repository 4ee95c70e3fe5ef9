//go:build integration && unix

package commands

import (
	"encoding/json"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/shortdir"
	"github.com/trellismq/trellis/test/kit/testsize"
)

func declaring(body string) string {
	return "jetstream { store_dir: state }\nmodules { declare { " + body + " } }\n"
}

func TestDeclareCommandsReportAndApply(t *testing.T) {
	t.Parallel()
	socket := fmt.Sprintf("admin_socket: %q\n", filepath.Join(shortdir.New(t), "admin"))
	limited := func(n int) string { return socket + declaring(fmt.Sprintf("streams: [{ name: S, max_msgs: %d }]", n)) }
	s := server.Start(t, server.Options{Config: limited(10)})
	s.WaitFor("Server is ready")
	conf := s.Path("server.conf")
	run(t, "declare", "status", "-c", conf).expect(t, succeeds, "$G/S  matches")

	s.Write("server.conf", limited(5))
	run(t, "declare", "status", "-c", conf).expect(t, fails, "reload it first")
	s.Reload(limited(5))
	run(t, "declare", "status", "--json", "-c", conf).expect(t, fails, `"state": "held"`, `"ok": false`)
	run(t, "doctor", "-c", conf).expect(t, fails, "declare:$G/S", "apply --discard")
	run(t, "declare", "apply", "-c", conf).expect(t, fails, "max_msgs can discard messages")
	run(t, "declare", "apply", "-c", conf, "$G/T", "--discard").expect(t, fails, `"$G/T" is not declared`)
	run(t, "declare", "apply", "-c", conf, "$G/S", "--discard").expect(t, succeeds, "All declared objects match")

	run(t, "declare", "status", "--discard", "-c", conf).expect(t, fails, "only apply takes --discard")
	run(t, "declare", "status", "-c", file(t, "a.conf", declaring(""))).expect(t, fails, "no admin_socket")
	run(t, "-t", "-c", file(t, "a.conf", declaring("streams: [{ name: S, store: cold }]"))).
		expect(t, fails, `a.conf:2:42: there is no store "cold"`)
	withoutJetStream := file(t, "a.conf", "modules { declare { streams: [{ name: S }] } }")
	run(t, "-t", "-c", withoutJetStream).expect(t, succeeds, "need JetStream")
	run(t, "-c", withoutJetStream).expect(t, fails, "need JetStream")
}

func TestReloadAndCheckFailForAStreamThatCannotExist(t *testing.T) {
	t.Parallel()
	socket := fmt.Sprintf("admin_socket: %q\n", filepath.Join(shortdir.New(t), "admin"))
	s := server.Start(t, server.Options{Config: socket + declaring("")})
	s.WaitFor("Server is ready")
	conf := s.Path("server.conf")
	s.Write("server.conf", socket+declaring("streams: [{ name: S, max_bytes: 1000TB }]"))
	run(t, "config", "reload", "-c", conf).expect(t, fails, "Reloaded", "$G/S failed", "insufficient storage")
	s.Write("server.conf", socket+declaring("streams: [{ name: S }]"))
	run(t, "config", "reload", "-c", conf).expect(t, succeeds, "Reloaded")

	inPostgres := func(replicas int) string {
		return file(t, "a.conf", `server_name: a, cluster { name: c, listen: "127.0.0.1:6222" }
			storage { default: default, pg { driver: postgres, dsn: "postgres://127.0.0.1/a" } }
			`+declaring(fmt.Sprintf("streams: [{ name: S, store: pg, num_replicas: %d }]", replicas)))
	}
	run(t, "-t", "-c", inPostgres(1)).expect(t, succeeds)
	run(t, "-t", "-c", inPostgres(3)).expect(t, fails, "a.conf:4:", `store "pg" is shared`)
}

func TestFirstPossiblePublisherGetsItsAckFromADeclaredStream(t *testing.T) {
	t.Parallel()
	for range testsize.PickExtended(t, 10, 50) {
		address := freeport.Addr(t)
		s := server.Launch(t, server.Options{Listen: address, Config: declaring("streams: [{ name: S }]")})
		conn, err := net.Dial("tcp", address)
		for deadline := time.Now().Add(server.Patience); err != nil && time.Now().Before(deadline); {
			time.Sleep(50 * time.Microsecond)
			conn, err = net.Dial("tcp", address)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		fmt.Fprint(conn, "CONNECT {\"verbose\":false,\"headers\":true,\"no_responders\":true}\r\n"+
			"SUB ack 1\r\nPUB S ack 0\r\n\r\n")
		if err := conn.SetReadDeadline(time.Now().Add(server.Patience)); err != nil {
			t.Fatal(err)
		}
		var received string
		for buffer := make([]byte, 4096); !strings.Contains(received, `"seq":1`); {
			n, err := conn.Read(buffer)
			received += string(buffer[:n])
			if err != nil || strings.Contains(received, "NATS/1.0 503") {
				t.Fatalf("%v after %q", err, received)
			}
		}
		s.Kill()
	}
}

func configOf(t *testing.T, nc *nats.Conn, request string) map[string]any {
	t.Helper()
	m, err := nc.Request("$JS.API."+request, nil, server.Patience)
	var info struct{ Config map[string]any }
	if err != nil || json.Unmarshal(m.Data, &info) != nil || info.Config == nil {
		t.Fatalf("%s: %v, %v", request, m, err)
	}
	delete(info.Config, "metadata")
	return info.Config
}

func TestDeclaredObjectsEqualThoseOfNatscli(t *testing.T) {
	t.Parallel()
	tool, err := exec.LookPath("nats")
	if err != nil {
		t.Skip("NOT TESTED: the twins of declared objects, without natscli")
	}
	declared := server.Start(t, server.Options{Config: declaring(`
		streams: [
		  { name: COPY, mirror { name: PLAIN } }
		  { name: PLAIN, subjects: "plain.>", consumers: [{ name: c }] }
		  { name: JOBS, subjects: ["a.*", "b"], retention: workqueue, discard: new, max_age: "1m", max_bytes: 1MB
		    max_msgs: 100, compression: s2, republish { src: b, dest: seen }
		    consumers: [{ name: c, filter_subject: "a.*", max_deliver: 5, ack_wait: "5s", max_ack_pending: 7 }] }
		]
		buckets: [{ name: plain }, { name: full, history: 5, ttl: "1m", max_value_size: 1KB, limit_marker_ttl: "5s" }]
		object_stores: [{ name: plain }, { name: full, ttl: "1h", storage: memory, max_bytes: 1MB }]`)})
	twin := server.Start(t, server.Options{Config: declaring("")})
	ours, theirs := natsgo.Connect(t, declared.URL("")), natsgo.Connect(t, twin.URL(""))
	for _, c := range [][2]string{
		{"STREAM.INFO.PLAIN", "stream add PLAIN --subjects plain.> --defaults"},
		{"STREAM.INFO.COPY", "stream add COPY --mirror PLAIN --defaults"},
		{"CONSUMER.INFO.PLAIN.c", "consumer add PLAIN c --pull --defaults"},
		{"STREAM.INFO.JOBS", "stream add JOBS --subjects a.*,b --retention work --discard new --max-age 1m " +
			"--max-bytes 1MB --max-msgs 100 --compression s2 --republish-source b --republish-destination seen " +
			"--defaults"},
		{"CONSUMER.INFO.JOBS.c", "consumer add JOBS c --pull --filter a.* --max-deliver 5 --wait 5s --max-pending 7 " +
			"--defaults"},
		{"STREAM.INFO.KV_plain", "kv add plain"},
		{"STREAM.INFO.KV_full", "kv add full --history 5 --ttl 1m --max-value-size 1KB --marker-ttl 5s"},
		{"STREAM.INFO.OBJ_plain", "object add plain"},
		{"STREAM.INFO.OBJ_full", "object add full --ttl 1h --storage memory --max-bucket-size 1MB"},
	} {
		args := append([]string{"--no-context", "--server", twin.URL(""), "--timeout", "60s"}, strings.Fields(c[1])...)
		if out, err := exec.Command(tool, args...).CombinedOutput(); err != nil {
			t.Fatalf("nats %s: %v\n%s", c[1], err, out)
		}
		if got, want := configOf(t, ours, c[0]), configOf(t, theirs, c[0]); !reflect.DeepEqual(got, want) {
			t.Errorf("%s is\n%v, and with natscli\n%v", c[0], got, want)
		}
	}
}

func TestThousandUnchangedDeclarationsWriteNothing(t *testing.T) {
	t.Parallel()
	var streams strings.Builder
	for i := range 500 {
		fmt.Fprintf(&streams, "{ name: S%d, max_age: \"1m\", max_msgs: 0, consumers: [{ name: c }] }\n", i)
	}
	socket := fmt.Sprintf("admin_socket: %q\n", filepath.Join(shortdir.New(t), "admin"))
	options := server.Options{Dir: t.TempDir(), Config: socket + declaring("streams: ["+streams.String()+"]")}
	first := server.Start(t, options)
	first.WaitFor("Server is ready")
	run(t, "declare", "apply", "-c", first.Path("server.conf")).expect(t, succeeds)
	first.Stop()

	s := server.Start(t, options)
	s.WaitFor("Server is ready")
	run(t, "declare", "status", "-c", s.Path("server.conf")).expect(t, succeeds)
	s.Reload(options.Config)
	run(t, "declare", "apply", "-c", s.Path("server.conf")).expect(t, succeeds)
	s.Stop()
	for _, line := range s.Log() {
		if strings.Contains(line.Text, "declared object") {
			t.Errorf("the second start or the reload has logged: %s", line.Text)
		}
	}
}
