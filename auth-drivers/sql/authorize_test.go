package sql

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

func TestARowThatDeniesWinsOverOneThatAllows(t *testing.T) {
	file := filepath.Join(t.TempDir(), "empty.db")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	settings := func(query string) string {
		return fmt.Sprintf(`{"database": "sqlite", "dsn": %q, "authorize_query": %q}`, file, query)
	}
	suite := authtest.Suite{
		Driver: Driver{}, Settings: settings("SELECT nullif(value, 'null') FROM json_each(:tags)"),
		Invalid: map[string]string{"a secret": settings("SELECT :password"), "no parameter": settings("SELECT 1")},
	}
	for rows, want := range map[string]auth.Outcome{
		"": auth.NotMine, "ignore": auth.NotMine, "1": auth.Accept, "true allow ignore": auth.Accept,
		"0": auth.Reject, "1 deny": auth.Reject, "false 1": auth.Reject, "null": auth.Reject, "maybe": auth.Reject,
	} {
		request := auth.Request{Action: auth.Publish, Subject: "a", Tags: strings.Fields(rows)}
		c := authtest.RequestCase{Name: "rows " + rows, Request: request, Outcome: want}
		suite.Requests = append(suite.Requests, c)
	}
	authtest.Run(t, suite)
}
