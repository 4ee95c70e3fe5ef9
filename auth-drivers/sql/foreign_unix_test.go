//go:build unix

package sql

import (
	"bufio"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

const applicationVariable = "TRELLIS_TEST_SQLITE_APPLICATION"

// init turns the test binary into an application that opens its database for each statement on its standard input.
// File locks only have an effect between processes.
func init() {
	file := os.Getenv(applicationVariable)
	if file == "" {
		return
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		db, err := sql.Open("sqlite", file)
		if err == nil {
			_, err = db.Exec(lines.Text())
			db.Close()
		}
		if err != nil {
			fmt.Println(err)
		}
	}
	os.Exit(0)
}

func writeAsApplication(t *testing.T, file, statement string) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), applicationVariable+"="+file)
	cmd.Stdin = strings.NewReader(statement)
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Fatalf("the application cannot write: %v %s", err, out)
	}
}

func expectNoFileBeside(t *testing.T, file string) {
	t.Helper()
	if entries, err := os.ReadDir(filepath.Dir(file)); err != nil || len(entries) != 1 {
		t.Errorf("the directory has %v, %v", entries, err)
	}
}

func TestALoginLeavesNoFileBesideAnotherUsersDatabase(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t, "PRAGMA journal_mode = WAL")
	if os.Chown(file, os.Geteuid()+1, -1) != nil {
		t.Skip("NOT TESTED: another user's file, which only root can make")
	}
	a, _ := authtest.Open(t, Driver{}, settings("sqlite", file, byName))
	expect(t, a, login("ann"), "accept")
	expectNoFileBeside(t, file)
}

func TestAWriteDuringTheReadOfAnIdleDatabaseIsSeen(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t, "PRAGMA journal_mode = WAL")
	opened, _ := authtest.Open(t, Driver{}, settings("sqlite", file, byName))
	a := opened.(*authenticator)
	var accounts []string
	err := readForeign(t.Context(), a.db, file, func(db querier) error {
		found, _, err := a.query.fetch(t.Context(), db, []any{"ann"})
		accounts = append(accounts, found["account"])
		if len(accounts) == 1 {
			expectNoFileBeside(t, file)
			writeAsApplication(t, file, "UPDATE users SET account = 'NEW'")
		}
		return err
	})
	if err != nil || fmt.Sprint(accounts) != "[APP NEW]" {
		t.Errorf("read %v, %v", accounts, err)
	}
	writeAsApplication(t, file, "DELETE FROM users")
	expectNoFileBeside(t, file)
}
