package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/sdk/option"
)

func TestAccountHashesEqualTheHashesWrittenOut(t *testing.T) {
	t.Parallel()
	const body = `
		exports: [{ stream: "s.{{account-hash()}}" }, { service: $OWN }]
		imports: [
			{ stream: { account: A, subject: "a.{{account-hash-import()}}" }, prefix: "{{account-hash()}}" }
			{ service: { account: A, subject: "a.{{account-hash-import()}}" }, to: "in.{{ Account-Hash() }}" }
		]
		maps { "m.{{account-hash()}}.*": "n.{{account-hash()}}.{{wildcard(1)}}" }`
	text := fmt.Sprintf(`OWN = "q.{{account-hash()}}"
		accounts { A { exports: [{ stream: "a.*" }, { service: "a.*" }] }, c-1 { %s } }
		account_templates { customer { match: "c-*" %s } }`, body, body)
	own := accounthash.Of("c-1")
	written := strings.NewReplacer("{{account-hash()}}", own, "{{ Account-Hash() }}", own,
		"{{account-hash-import()}}", accounthash.Of("A")).Replace(text)
	o, want := valid(t, text), valid(t, written).Account("c-1")
	if got := o.Account("c-1"); !option.Same(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	want.Template = "customer"
	if got, err := o.AccountTemplates[0].Account("c-1"); err != nil || !option.Same(got, want) {
		t.Errorf("the template yields %+v, %v, want %+v", got, err, want)
	}
}

func TestAccountHashesAreRefusedWhereTheyWouldBeText(t *testing.T) {
	t.Parallel()
	const user = `accounts { A { users: [{ user: a, password: p, permissions { publish { deny: %s } } }] } }`
	for _, text := range []string{
		fmt.Sprintf(user, `"a.{{account-hash()}}"`),
		`D = "a.{{account-hash()}}"` + "\n" + fmt.Sprintf(user, "$D"),
		`accounts { A { exports: [{ stream: "a.{{account-hash-import()}}" }] } }`,
		`accounts { A { exports: [{ stream: "a.x{{account-hash()}}" }] } }`,
		`accounts { A { exports: [{ service: a, latency: "l.{{account-hash()}}" }] } }`,
		`mappings { a: "b.{{account-hash(1)}}" }`,
		`account_templates { c { match: "c-*", default_permissions { publish: "{{account-hash()}}" } } }`,
		`leafnodes { remotes: [{ url: "nats://h:1", deny_exports: "a.{{account-hash-import()}}" }] }`,
	} {
		if _, report := read(t, text); !strings.Contains(fmt.Sprint(report.Err()), "is not available here") {
			t.Errorf("%s: got %v", text, report.Err())
		}
	}
}
