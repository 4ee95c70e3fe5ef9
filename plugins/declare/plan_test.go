package declare

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// read returns the plan of a configuration that has the declarations from its second line on, or its errors.
func read(rest, body string) (*plan, error) {
	noFiles := func(string) ([]byte, error) { return nil, os.ErrNotExist }
	noVariables := func(string) (string, bool) { return "", false }
	tree, err := conf.Parse("a.conf", []byte(rest+"; modules { declare {\n"+body+"\n} }"), noVariables, noFiles)
	if err != nil {
		return nil, err
	}
	o, report := config.Read("a.conf", tree)
	if err := report.Err(); err != nil {
		return nil, err
	}
	settings := Module().ReadSettings(o, report)
	if err := report.Err(); err != nil {
		return nil, err
	}
	return newPlan(o, settings, report), report.Err()
}

const (
	plain   = "jetstream: enabled"
	tenants = `accounts { A { jetstream: enabled }, OFF {}, c-vip { jetstream: enabled } }; ` +
		`account_templates { customer { match: "c-*", jetstream: enabled }, guest { match: "g-*" } }`
)

func TestBadDeclarationsAreRefusedWithTheirPosition(t *testing.T) {
	t.Parallel()
	stream := func(fields string) string { return "streams: [{ name: S, " + fields + " }]" }
	consumer := func(fields string) string { return stream("consumers: [{ name: c, " + fields + " }]") }
	for _, c := range [][3]string{
		{plain, stream("max_mgs: 1"), `unknown field "max_mgs"`},
		{plain, stream("placement { tag: a }"), `unknown field "tag"`},
		{plain, "streams: [{ subjects: a }]", `missing option "name"`},
		{plain, `streams: [{ name: "a.b" }]`, "invalid name"},
		{plain, `buckets: [{ name: "a:b" }]`, "invalid name"},
		{plain, "streams: [{ name: S }, { name: S }]", "declared twice"},
		{plain, "streams: [{ name: KV_b }], buckets: [{ name: b }]", "declared twice"},
		{plain, stream("consumers: [{ name: c }, { name: c }]"), "declared twice"},
		{plain, `streams: [{ name: S, subjects: "a.*" }, { name: T, subjects: "a.b" }]`, `overlaps with stream "S"`},
		{plain, stream(`subjects: ["a.*", "a.b"]`), "overlaps"},
		{plain, stream(`subjects: "a.{{account()}}"`), "{{account()}}"},
		{plain, stream("store: cold"), `no store "cold"`},
		{plain, stream(`metadata { "trellis.store": cold }`), `no store "cold"`},
		{plain, stream(`store: memory, metadata { "trellis.store": default }`), "either store or"},
		{plain, stream(`metadata { "trellis.storage": a }`), "did you mean"},
		{plain, stream(`metadata { "trellis.declared": a }`), "the server sets"},
		{plain, stream(`metadata { "trellis.applied": a }`), "the server sets"},
		{plain, stream("retention: work"), "one of limits"},
		{plain, stream("max_age: 60"), "a duration"},
		{plain, stream("max_msgs: -2"), "at least -1"},
		{plain, stream("max_msg_size: 4GB"), "at most"},
		{plain, stream(`allow_msg_ttl: false, subject_delete_marker_ttl: "1m"`), "allow_msg_ttl contradicts"},
		{plain, "buckets: [{ name: b, history: 65 }]", "at most 64"},
		{plain, consumer(`ack_wait: "1s", backoff: ["2s"]`), "ack_wait contradicts"},
		{plain, consumer(`backoff: [2]`), "durations"},
		{plain, consumer(`opt_start_time: yesterday`), "must be a time"},
		{plain, consumer(`filter_subject: a, filter_subjects: b`), "consumer"},
		{plain, stream("retention: workqueue, consumers: [{ name: a }, { name: b }]"), "non-filtered"},
		{plain, stream("account: B"), "is not configured"},
		{plain, stream(`account: "$SYS"`), "system account"},
		{tenants, stream(""), "set account or template"},
		{tenants, stream("account: OFF"), "does not enable JetStream"},
		{tenants, stream(`account: "c-*"`), "is invalid"},
		{tenants, stream("template: guest"), "does not enable JetStream"},
		{tenants, stream("template: other"), "no account template"},
		{tenants, stream("template: customer, account: A"), "either account or template"},
		{tenants, "streams: [{ template: customer, name: S }, { account: c-1, name: T, subjects: S }]", "overlaps"},
	} {
		_, err := read(c[0], strings.Replace(c[1], "account: OFF", `account: "OFF"`, 1))
		if err == nil || !strings.HasPrefix(err.Error(), "a.conf:2:") || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s: %v, want %q", c[1], err, c[2])
		}
	}
}

func TestMatchingAccountInheritsWhatItDoesNotDeclare(t *testing.T) {
	t.Parallel()
	p, err := read(tenants, `streams: [{ template: customer, name: S }, { template: customer, name: T }
		{ account: c-vip, name: T, max_msgs: 5 }, { account: A, name: U, subjects: S }]`)
	if err != nil {
		t.Fatal(err)
	}
	inherits := p.digestOf("c-vip", "S") == p.digestOf("c-1", "S") && p.digestOf("c-1", "S") != ""
	if !inherits || p.digestOf("c-vip", "T") == p.digestOf("c-1", "T") || p.digestOf("A", "S") != "" {
		t.Errorf("c-vip has %v, and A %v", p.of("c-vip").objects, p.of("A").objects)
	}
}

// Servers compare digests, also across releases, so a change here would update every stream once.
func TestDigestIgnoresHowADeclarationIsWritten(t *testing.T) {
	t.Parallel()
	const want = "da208d0ff19f153c0dbebf3a"
	for _, fields := range []string{
		`subjects: "a.>", max_age: "1h", max_bytes: 1KB, max_msgs: 0, store: memory, replicas: 1`,
		`metadata { "trellis.store": memory }, Num_Replicas: 1, max_msgs: -1, max_bytes: 1024, max_age: "60m"
		 subjects: ["a.>"], consumers: [{ name: c }]`,
	} {
		p, err := read(plain, "streams: [{ name: S, "+fields+" }]")
		if err != nil {
			t.Fatal(err)
		}
		if got := p.digestOf("$G", "S"); got != want {
			t.Errorf("%s has the digest %s", fields, got)
		}
	}
}

// checkSettles fails if a stream that was created from its declaration would then differ from it.
func checkSettles(t rapid.TB, body string) {
	p, err := read(plain, body)
	if err != nil {
		return
	}
	for _, d := range p.streams {
		created := d.config
		var stored document
		if err := convert(&created, &stored); err != nil {
			t.Fatal(err)
		}
		last := applied{Fields: slices.Collect(maps.Keys(d.fields))}
		u, err := d.update(stored, d.over(d.reset(stored, last)), last, nil)
		if names := d.differences(stored); err != nil || len(names) > 0 || u.immutable != nil || len(u.discarding) > 0 {
			t.Fatalf("%s differs in %q, and needs %+v, %v", body, names, u, err)
		}
	}
}

var sampleFields = []string{
	`subjects: "a.>"`, "subjects: []", "max_msgs: 0", "max_bytes: 9007199254740993", `max_age: "1s"`,
	`description: "<&>"`, "first_seq: 5",
	`duplicate_window: "0s"`, "placement {}", "placement { tags: a }", "consumer_limits {}", "sources: []",
	`mirror { name: M, opt_start_time: "2026-01-01T01:00:00+01:00" }`, `republish { dest: "b.>" }`, "no_ack: false",
	"allow_direct: false", `subject_delete_marker_ttl: "1s"`, "persist_mode: default", "storage: memory", "metadata {}",
	"discard: new", "retention: interest", "allow_msg_schedules: true", `consumers: [{ name: c, backoff: ["1s"] }]`,
}

func TestNewStreamMatchesItsDeclaration(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		fields := rapid.SliceOfN(rapid.SampledFrom(sampleFields), 0, 6).Draw(t, "fields")
		checkSettles(t, "streams: [{ name: S\n"+strings.Join(fields, "\n")+" }]")
	})
}

func FuzzDeclarations(f *testing.F) {
	for _, field := range sampleFields {
		f.Add("streams: [{ name: S, " + field + " }]")
	}
	f.Add(`buckets: [{ name: b, history: 5, ttl: "1s", compression: true }], object_stores: [{ name: o }]`)
	f.Fuzz(func(t *testing.T, body string) { checkSettles(t, body) })
}
