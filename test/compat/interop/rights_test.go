//go:build integration

package interop

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// rightsCommands run the programs that do each job as a user who has only the right to it.
var rightsCommands = map[string][]string{
	"nats.js": {"node", "rights.mjs"},
	"nats.py": {".venv/bin/python", "rights.py"},
}

// startWithRights starts a server with one user for each right, and fails the test if that logs a denial.
func startWithRights(t *testing.T) *server.Server {
	s := server.Start(t, server.Options{Config: `jetstream { store_dir: data }
		authorization { users: [
			{user: admin, password: p}
			{user: reader, password: p, permissions { streams { ORDERS: read } }}
			{user: worker, password: p, permissions { streams { "JOBS/work": consume } }}
			{user: manager, password: p, permissions { streams { ORDERS: consume } }}
			{user: kv-reader, password: p, permissions { kv { prices: read } }}
			{user: kv-writer, password: p, permissions { kv { prices: write } }}
			{user: object-reader, password: p, permissions { objects { files: read } }}
			{user: object-writer, password: p, permissions { objects { files: write } }}
		] }`})
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	js, err := natsgo.Connect(t, s.URL("admin:p")).JetStream(nats.MaxWait(server.Patience))
	check(js, err)
	check(js.AddStream(&nats.StreamConfig{Name: "ORDERS", Subjects: []string{"orders"}, AllowDirect: true}))
	check(js.AddStream(&nats.StreamConfig{Name: "JOBS", Subjects: []string{"jobs"}, Retention: nats.WorkQueuePolicy}))
	check(js.Publish("orders", []byte("order")))
	check(js.Publish("jobs", []byte("job")))
	check(js.CreateKeyValue(&nats.KeyValueConfig{Bucket: "prices", History: 5}))
	check(js.CreateObjectStore(&nats.ObjectStoreConfig{Bucket: "files"}))
	t.Cleanup(func() {
		for _, line := range s.Log() {
			if strings.Contains(line.Text, "Violation") {
				t.Errorf("the log has a denial: %s", line.Text)
			}
		}
	})
	return s
}

func (c client) useRights(t *testing.T, command []string) {
	s := startWithRights(t)
	ctx, cancel := context.WithTimeout(t.Context(), runTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.path(command[0]), command[1:]...)
	cmd.Dir = c.folder
	cmd.Env = append(os.Environ(), "NATS_URL="+s.URL(""))
	cmd.Stderr = t.Output()
	if out, err := cmd.Output(); err != nil || string(out) != "done\n" {
		t.Errorf("the client ends with %q and %v", out, err)
	}
}

func TestToolDoesEachJobWithOnlyItsRight(t *testing.T) {
	tool, err := exec.LookPath("nats")
	if err != nil {
		t.Skip("NOT TESTED: nats is missing")
	}
	s, dir := startWithRights(t), t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.txt"), []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, step := range [][3]string{
		{"reader", "stream info ORDERS", "Messages: 1"},
		{"reader", "stream get ORDERS 1", "order"},
		{"reader", "stream subjects ORDERS", "orders"},
		{"reader", "stream ls --names", "JOBS"},
		{"reader", "sub --stream ORDERS --all --count 1", "order"},
		{"worker", "consumer add JOBS work --pull --ack explicit --defaults", "work"},
		{"worker", "consumer next JOBS work", "Acknowledged"},
		{"worker", "consumer info JOBS work", "Stream sequence: 1"},
		{"manager", "consumer add ORDERS any --pull --ack explicit --defaults", "any"},
		{"manager", "consumer edit ORDERS any --max-pending 7 -f", "7"},
		{"manager", "consumer ls ORDERS", "any"},
		{"manager", "consumer next ORDERS any", "order"},
		{"manager", "consumer rm ORDERS any -f", ""},
		{"kv-writer", "kv put prices tea 3", "3"},
		{"kv-writer", "kv create prices rum 8", "8"},
		{"kv-writer", "kv del prices rum -f", ""},
		{"kv-writer", "kv purge prices rum -f", ""},
		{"kv-writer", "kv compact prices -f", ""},
		{"kv-reader", "kv get prices tea", "3"},
		{"kv-reader", "kv ls prices", "tea"},
		{"kv-reader", "kv history prices tea", "PUT"},
		{"kv-reader", "kv info prices", "prices"},
		{"object-writer", "object put files a.txt --no-progress", "a.txt"},
		{"object-reader", "object ls files", "a.txt"},
		{"object-reader", "object info files a.txt", "a.txt"},
		{"object-reader", "object get files a.txt -O b.txt --no-progress", "b.txt"},
		{"object-writer", "object del files a.txt -f", ""},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), runTime)
		args := append([]string{"--server", s.URL(step[0] + ":p")}, strings.Fields(step[1])...)
		command := exec.CommandContext(ctx, tool, args...)
		command.Dir = dir
		out, err := command.CombinedOutput()
		cancel()
		if err != nil || !strings.Contains(string(out), step[2]) {
			t.Errorf("nats %s: %v, without %q\n%s", step[1], err, step[2], out)
		}
	}
}
