//go:build integration

package commands

import (
	"context"
	"encoding/csv"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// measured reads what -csv wrote: a map for each record.
func measured(t *testing.T, text string) []map[string]string {
	t.Helper()
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(rows) < 2 {
		t.Fatalf("%v in %q", err, text)
	}
	var records []map[string]string
	for _, row := range rows[1:] {
		record := make(map[string]string)
		for i, name := range rows[0] {
			record[name] = row[i]
		}
		records = append(records, record)
	}
	return records
}

func TestBenchPub(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	sub := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("")), "load")
	r := run(t, "bench", "pub", "-s", s.URL(""), "load", "-clients", "3", "-msgs", "1k", "-size", "32", "-csv", "-").expect(t, succeeds)
	records := measured(t, r.stdout)
	if len(records) != 4 || r.stderr != "" {
		t.Fatalf("got %+v", r)
	}
	for i, want := range []struct{ client, msgs string }{{"1", "334"}, {"2", "333"}, {"3", "333"}, {"all", "1000"}} {
		got := records[i]
		if got["role"] != "pub" || got["client"] != want.client || got["msgs"] != want.msgs || got["p50_us"] != "" {
			t.Errorf("record %d is %v", i, got)
		}
		seconds, err := strconv.ParseFloat(got["seconds"], 64)
		if err != nil || seconds <= 0 {
			t.Errorf("record %d took %q seconds", i, got["seconds"])
		}
	}
	if records[3]["bytes"] != "32000" {
		t.Errorf("all sent %s bytes", records[3]["bytes"])
	}
	for range 1000 {
		if m, err := sub.NextMsg(natsgo.Patience); err != nil || len(m.Data) != 32 {
			t.Fatalf("%v, %v", m, err)
		}
	}
}

func TestBenchLatencies(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	path := filepath.Join(t.TempDir(), "result.csv")
	for name, args := range map[string][]string{
		"sub":     {"bench", "pub", "-s", s.URL(""), "first", "-subscribers", "2", "-msgs", "500", "-csv", path},
		"request": {"bench", "request", "-s", s.URL(""), "second", "-clients", "2", "-responders", "2", "-msgs", "500", "-csv", path},
	} {
		r := run(t, args...).expect(t, succeeds, "ROLE", "MSGS/S", "P99.9", "all")
		if r.stderr != "" {
			t.Errorf("%s: stderr: %s", name, r.stderr)
		}
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		found := 0
		for _, record := range measured(t, string(text)) {
			if record["role"] != name {
				continue
			}
			found++
			last := 0.0
			for _, column := range []string{"p50_us", "p90_us", "p99_us", "p99.9_us", "max_us"} {
				value, err := strconv.ParseFloat(record[column], 64)
				if err != nil || value <= 0 || value < last {
					t.Errorf("%s: %v", name, record)
				}
				last = value
			}
		}
		if found != 3 {
			t.Errorf("%s: %d records", name, found)
		}
	}
}

func TestBenchSub(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	receive := follow(t, "bench", "sub", "-s", s.URL(""), "load", "-clients", "2", "-msgs", "100")
	nc := natsgo.Connect(t, s.URL(""))
	// The command does not tell when its clients have subscribed, so messages come until it has ended.
	var publishing sync.WaitGroup
	defer publishing.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	publishing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
			if err := nc.Publish("load", []byte("x")); err != nil {
				t.Error(err)
				return
			}
		}
	})
	receive.wait().expect(t, succeeds, "sub", "all", "200")
}

func TestBenchFails(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{})
	run(t, "bench", "request", "-s", s.URL(""), "nobody", "-responders", "0").expect(t, fails, "no responders")
	run(t, "bench", "pub", "-s", s.URL(""), "load", "-size", "2MB", "-msgs", "1").expect(t, fails, "maximum payload exceeded")
	run(t, "bench", "pub", "-s", "nats://127.0.0.1:1", "load").expect(t, fails, "cannot connect to nats://127.0.0.1:1")
	run(t, "bench", "pub", "-s", s.URL(""), "load", "-msgs", "1", "-csv", "/no/such/dir/x").expect(t, fails, "/no/such/dir/x")
}
