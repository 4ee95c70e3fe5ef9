package dbserver

import (
	"errors"
	"os"
	"testing"
)

func TestAServerLeavesTheTemporaryTablesOfOthers(t *testing.T) {
	if testing.Short() {
		t.Skip("MariaDB takes long")
	}
	table, err := os.CreateTemp("", "#sql-temptable-*.MAI")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(table.Close(), chownToServer(table.Name())); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(table.Name())
	MariaDB.Start(t)
	if _, err := os.Stat(table.Name()); err != nil {
		t.Error(err)
	}
}
