//go:build integration

package commands

import "testing"

// The file is named by a flag or by the variable of the original; flags are stronger.
func TestAccountServerOptions(t *testing.T) {
	t.Parallel()
	path := file(t, "accounts.conf", "store { dir: by-file, shard: true }\nhttp { port: 9191 }\nlogging { pid: false }\n")
	for _, c := range []command{
		{args: []string{"account-server", "-dump", "-c", path}},
		{args: []string{"account-server", "-dump"}, env: []string{"NATS_ACCOUNT_SERVER_CONFIG=" + path}},
		{name: "nats-account-server", args: []string{"-dump", "-c", path}},
	} {
		c.run(t).expect(t, succeeds, "dir: by-file", "shard: true", "port: 9191", `"pid": it has no effect`)
	}
	command{args: []string{"account-server", "-dump", "-c", path, "-dir", "by-flag", "-hp", "0.0.0.0:9292", "-nats", "a,b", "-DV"}}.run(t).
		expect(t, succeeds, "dir: by-flag", "host: 0.0.0.0, port: 9292", "servers: [a b]", "debug: true, trace: true")
	command{name: "nats-account-server", args: []string{"--help"}}.run(t).expect(t, succeeds, "trellis account-server", "--nsc")
	run(t, "account-server", "-dump", "-c", "nowhere.conf").expect(t, fails, "nowhere.conf")
}
