//go:build integration

package commands

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestTestReloadTellsAReloadFromARestartAndAnError(t *testing.T) {
	t.Parallel()
	const (
		needsRestart = 3
		limited      = "jetstream { store_dir: state, max_file: %s }"
		stored       = "jetstream { store_dir: state }, storage { main { driver: file, dir: %s } }"
		swapped      = "jetstream { store_dir: state }, storage { lite { driver: sqlite, file: a.db } }"
	)
	dir := t.TempDir()
	check := func(current, next string, flags ...string) result {
		writeFiles(t, dir, map[string]string{"current.conf": current, "next.conf": next})
		args := append([]string{"-t", "-c", "current.conf", "--test_reload", "next.conf"}, flags...)
		return command{args: args, dir: dir}.run(t)
	}
	for _, c := range []struct {
		current, next string
		code          int
		says          string
	}{
		{"port: 1", "port: 1, max_payload: 2000", succeeds, "next.conf can be reloaded"},
		{"port: 1", "port: 1, ping_interval: 30", succeeds, "ping_interval"},
		{"port: 1", "port: 2", needsRestart, "config reload not supported for Port"},
		{"port: 1", "port: 2, prot: 1", fails, `next.conf:1:9: unknown field "prot"`},
		{"port: 1", "port: 2, no_auth_user: nobody", fails, "nobody"},
		{"prot: 1", "port: 1", fails, "current.conf:1:0"},
		{"ping_interval: 30", "port: 1", fails, "current.conf:1:0"},
		{fmt.Sprintf(limited, "1GB"), fmt.Sprintf(limited, "2GB"), succeeds, "can be reloaded"},
		{fmt.Sprintf(limited, "2GB"), fmt.Sprintf(limited, "1GB"), needsRestart, "decreasing jetstream max"},
		{fmt.Sprintf(stored, "a"), fmt.Sprintf(stored, "a") + ", debug: true", succeeds, "can be reloaded"},
		{fmt.Sprintf(stored, "a"), fmt.Sprintf(stored, "b"), needsRestart, "the settings of a store"},
		{fmt.Sprintf(stored, "a"), swapped, succeeds, `refused if store "main" holds data`},
		{"jetstream { store_dir: state }", swapped, succeeds, "add `move_from: default`"},
		{fmt.Sprintf(stored, "a"), strings.Replace(swapped, "lite", "main", 1), needsRestart, "move_from: main"},
	} {
		check(c.current, c.next).expect(t, c.code, c.says)
	}
	check("port: 1", "port: 2", "-p", "3").expect(t, succeeds, "can be reloaded")
	if entries, err := os.ReadDir(dir); err != nil || len(entries) != 2 {
		t.Errorf("the check has left %v, %v", entries, err)
	}
	run(t, "--test_reload", "next.conf").expect(t, fails, "only be used together with -t")
}
