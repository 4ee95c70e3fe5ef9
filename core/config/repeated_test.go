package config

import (
	"strings"
	"testing"
)

func TestReplacingAProtectionIsRefusedAndAnotherSecretIsWarnedOf(t *testing.T) {
	t.Parallel()
	const user = `accounts { A { users: [{user: a, password: s3cret}] } }`
	const key, login = "jetstream.key there is lost", `accounts.A.users."a" there is lost`
	for text, want := range map[string]string{
		"jetstream { key: s3cret }\njetstream { domain: a }":              key,
		"JetStream { ek: s3cret }\njetstream: true":                       key,
		user + "\naccounts { B {} }":                                      login,
		"accounts { A { users: [{user: a, password: s3cret}] }, A {} }":   login,
		"mqtt { listen: '127.0.0.1:1' }\nmqtt { port: 1 }":                "the host of mqtt there is lost",
		"storage { a { seal { key: s3cret } }, a { driver: file } }":      "storage.a.seal there is lost",
		"leaf { remotes: [{ url: a, deny_imports: a, deny_import: b }] }": `"a" in leafnodes.remotes.deny_imports`,

		"jetstream { key: s3cret }\njetstream: off":                          `the secret "jetstream.key"`,
		"jetstream { key: s3cret }\njetstream { key: other }":                `the secret "jetstream.key"`,
		"authorization { token: s3cret, token: other }":                      `the secret "authorization.token"`,
		"leaf { remotes: [{url: \"nats://a:s3cret@h\"}] }\nleafnodes {}":     `the secret "leafnodes.remotes.urls"`,
		"storage { db { driver: postgres, dsn: s3cret } }\nstorage { a {} }": `the secret "storage.db.dsn"`,

		"jetstream { domain: a }\njetstream { key: s3cret }":       "",
		"jetstream { key: \"\" }\njetstream {}":                    "",
		user + "\n" + user:                                         "",
		"pass: a, server_name: $pass, pass: b, server_tags: $pass": "",
	} {
		o, _ := read(t, text)
		found, other := o.Unprotected(), o.ReplacedSecrets
		if strings.HasPrefix(want, "the secret") {
			found, other = other, found
		}
		if want == "" && len(found)+len(other) == 0 {
			continue
		}
		if want == "" || len(found) != 1 || len(other) > 0 {
			t.Errorf("%s\ngot %q and %q, want %s", text, found, other, want)
		} else if got := found[0].String(); !strings.Contains(got, want) || strings.Contains(got, "s3cret") {
			t.Errorf("%s\ngot %s, want %s and no secret", text, got, want)
		}
	}
}

func TestReplacedSecretNamesBothFiles(t *testing.T) {
	writeFiles(t, map[string]string{
		"main.conf": "\ninclude secret.conf\njetstream {}", "secret.conf": "\njetstream { key: s3cret }",
		"main.toml": "include = 'secret.toml'\n[jetstream]", "secret.toml": "[jetstream]\nkey = 's3cret'",
	})
	for _, extension := range []string{".conf:", ".toml:"} {
		o, report, err := Load("main"+strings.TrimSuffix(extension, ":"), noEnv)
		if err != nil || !report.Clean() || len(o.Unprotected()) != 1 {
			t.Fatalf("%s error %v, report %v, options %+v", extension, err, report, o)
		}
		got := o.Unprotected()[0].String()
		if !strings.HasPrefix(got, "main"+extension) || !strings.Contains(got, " at secret"+extension) {
			t.Errorf("the refusal is %s", got)
		}
	}
}

func TestMergeBlocksMergesOnlyTheNamedBlocks(t *testing.T) {
	t.Parallel()
	o := valid(t, `
		JetStream { key: s3cret, domain: old, limits { max_ack_pending: 5 } }
		leaf { port: 7000 }
		accounts { A {} }
		merge_blocks: [jetstream, leafnodes, mqtt]
		jetstream { max_mem: 10 }
		jetstream { domain: new, limits { max_request_batch: 6 } }
		leafnodes { no_advertise: true }
		accounts { B {} }`)
	j := o.JetStream
	if j.Key != "s3cret" || j.Domain != "new" || j.MaxMemory != 10 ||
		j.Limits.MaxAckPending != 5 || j.Limits.MaxRequestBatch != 6 {
		t.Errorf("jetstream is %+v with %+v", j, j.Limits)
	}
	if o.LeafNodes.Port != 7000 || o.MQTT != nil || len(o.Accounts) != 1 || len(o.ReplacedSecrets) > 0 {
		t.Errorf("options %+v", o)
	}
}

func TestMergingWarnsOfASecretThatIsOverridden(t *testing.T) {
	t.Parallel()
	for _, rest := range []string{"jetstream { key: b }", "jetstream { ek: b }", "jetstream: off"} {
		if o := valid(t, "merge_blocks: jetstream, jetstream { key: a }, "+rest); len(o.ReplacedSecrets) != 1 {
			t.Errorf("%s: got %q", rest, o.ReplacedSecrets)
		}
	}
}

func TestMergeBlocksRefusesUnknownNames(t *testing.T) {
	t.Parallel()
	_, report := read(t, "merge_blocks: [jetstraem]")
	if !strings.Contains(report.String(), `there is no top-level option "jetstraem"`) {
		t.Errorf("report %q", report)
	}
}

func TestMetricsPrefixMustBeginAName(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"1a", "a-b", "a b", "é"} {
		if _, report := read(t, `metrics_prefix: "`+prefix+`"`); report.Err() == nil {
			t.Errorf("%q is accepted", prefix)
		}
	}
}
