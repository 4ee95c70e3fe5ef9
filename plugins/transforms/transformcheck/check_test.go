package transformcheck

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/core/config"
)

func load(t *testing.T, selection, rest string) *config.Options {
	t.Helper()
	path := filepath.Join(t.TempDir(), "server.conf")
	text := fmt.Sprintf("transforms: [{ name: t, driver: rule, on: publish, %s }]\n%s\n", selection, rest)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	o, report, err := config.Load(path, os.LookupEnv)
	if err != nil || report.Err() != nil {
		t.Fatal(err, report)
	}
	return o
}

const named = "accounts { APP { users: [{ user: a, password: p }] } }\n"

func TestSelectionWithoutMessagesIsRefused(t *testing.T) {
	t.Parallel()
	for selection, want := range map[string]string{
		`subjects: "a.>", except: ["a.*", "a.*.>"]`:    "covers all",
		`subjects: ">", except: ["*.*.>", "*", "*.*"]`: "covers all",
		`subjects: [a, b], except: [b, a]`:             "covers all",
		`subjects: [a, b], except: b, rejects_to: a`:   "skips this subject",
		`subjects: "a>"`:                                  "within a token",
		`subjects: a, accounts: app`:                      `did you mean "APP"`,
		`subjects: "a.>", except: ["a.*", "a.*.*.>"]`:     "<nil>",
		`subjects: "a.>", except: ["a.*", "a.b.>"]`:       "<nil>",
		`subjects: "a.>", except: ["a.*", "a.*.*"]`:       "<nil>",
		`subjects: "a.*", rejects_to: a.b, accounts: APP`: "<nil>",
	} {
		o := load(t, selection, named)
		if got := fmt.Sprint(Selection(o, false, o.Transforms...)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", selection, got, want)
		}
	}
}

func TestDefaultAccountWithoutUsersGetsAWarning(t *testing.T) {
	t.Parallel()
	for users, want := range map[string]int{
		named:                                  1,
		named + "authorization { timeout: 3 }": 1,
		named + "authorization { users: [{ user: g, password: p }] }": 0,
		named + "system_account: APP":                                 0,
		"":                                                            0,
	} {
		if got := Warnings(load(t, `subjects: a, accounts: ["$G"]`, users)); len(got) != want {
			t.Errorf("%s: got %q", users, got)
		}
	}
}
