//go:build integration && unix

package commands

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestConfigCheckFindsMistakesInRulesAndSchemas(t *testing.T) {
	t.Parallel()
	s := server.Launch(t, server.Options{Args: []string{"-t"}, Config: `transforms: [
		{ name: a, driver: rule, on: publish, subjects: a, config: { rules: [
			{ when: 'json.total > > 1' }
			{ subject: orders.large } ] } }
		{ name: b, driver: schema, on: publish, subjects: a, config: { schema: '{"type": "text"}' } }
		{ name: c, driver: schema, on: publish, subjects: a, config: { file: none.json }, rejects_to: "$SYS.x" }
	]`})
	if s.Wait() == 0 {
		t.Error("the check passed")
	}
	for _, want := range []string{
		"server.conf:3:6: when: column 14: Syntax error",
		"subject: column 1: undeclared reference to 'orders'; a fixed text needs inner quotes",
		"schema (inline): not a valid JSON Schema: /type: ",
		"schema: open none.json: no such file",
		`"$SYS.x" is reserved`,
	} {
		if !strings.Contains(s.Stderr(), want) {
			t.Errorf("want %q in:\n%s", want, s.Stderr())
		}
	}
}

func TestReloadReadsTheSchemaAgainAndKeepsTheOldOneAfterAMistake(t *testing.T) {
	t.Parallel()
	const config = `transforms: [ { name: valid, driver: schema, on: publish, subjects: in
		config: { file: s.json } } ]`
	s := server.Start(t, server.Options{Config: "debug: false"})
	nc := natsgo.Connect(t, s.URL(""))
	sub := natsgo.Subscribe(t, nc, "in")
	for _, step := range []struct{ schema, rejected, accepted string }{
		{`{"type": "string"}`, `1`, `"a"`},
		{`{"type": "number"}`, `"a"`, `1`},
		{`{"type": `, `"b"`, `2`},
	} {
		s.Write("s.json", step.schema)
		s.Reload(config)
		m, err := nc.Request("in", []byte(step.rejected), natsgo.Patience)
		if err != nil || !strings.HasPrefix(m.Header.Get("Description"), "rejected by valid: (root): type") {
			t.Fatalf("with %s: %v, %v", step.schema, m, err)
		}
		natsgo.Publish(t, nc, "in", step.accepted)
		natsgo.Expect(t, sub, "in", step.accepted)
	}
}
