//go:build integration

package commands

import "testing"

func TestConfigConvertRefusesANullThatWouldBecomeText(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeFiles(t, dir, map[string]string{
		"declared.conf": `jetstream: enabled, modules { declare { streams: [include "s.json"] } }`,
		"s.json":        `{"name": "S", "subjects": null}`,
		"other.conf":    `{"server_name": null}`,
	})
	in := func(args ...string) result { return command{args: args, dir: dir}.run(t) }
	in("-t", "-c", "declared.conf").expect(t, succeeds)
	in("config", "convert", "declared.conf").expect(t, fails, "s.json:1:", "TOML has no null")
	in("config", "convert", "other.conf").expect(t, succeeds, `server_name = "null"`)
}
