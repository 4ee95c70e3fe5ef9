package declare

import "testing"

// The digests are those of release 0.7.
func TestReleasedDeclarationsKeepTheirDigests(t *testing.T) {
	t.Parallel()
	for _, c := range [][2]string{
		{
			"03f209e501a68a178ad5f0aa",
			`streams: [{ name: null, description: null, subjects: [null], metadata { a: null } }]`,
		},
		{
			"44bdeaa8b660eff4f5156e3f",
			`streams: [{ name: S, consumers: [{ name: c, filter_subject: null }] }]`,
		},
		{
			"80ee5d0c7ebbcf968297d151",
			`streams: [{ name: S, consumers: [{ "name": "a", "durable_name": "b" }] }]`,
		},
		{
			"e387f2a56d7feaf97a319f13",
			`"streams": [{"name": "S", "max_age": "1h", "metadata": {"a\u003e": "null", "b": null}}]`,
		},
		{
			"c0801d263b1262c70841aa3f",
			`streams: [{ name: S, mirror { name: M, opt_start_time: "2026-01-01T01:00:00+01:00" }
			max_age: "0", placement {}, consumer_limits { inactive_threshold: 1h }, persist_mode: default
			consumers: [{ name: c, backoff: [1s, "1.5m"], metadata { "trellis.inactive_threshold": 1s } }] }]`,
		},
		{
			"b6a71fcd0ae8df607ce5ad2a",
			`buckets: [{ name: b, ttl: 24h, history: 5 }], object_stores: [{ name: o, max_bytes: 1m }]`,
		},
		{
			"40129a62fd83a32a9fa28fc3",
			`streams: [{ name: S, config { a: b }, state: d, metadata: $config, description: $state }]`,
		},
	} {
		p, err := read(plain, c[1])
		if err != nil {
			t.Errorf("%s: %v", c[1], err)
		} else if p.digest != c[0] {
			t.Errorf("%s has the digest %s, want %s", c[1], p.digest, c[0])
		}
	}
}

func TestDigestOfAnAccountInLatin1IsThatOfGo126(t *testing.T) {
	t.Parallel()
	p, err := read(`accounts { "`+"caf\xe9"+`" { jetstream: enabled } }`, `streams: [{ name: S, account: "`+"caf\xe9"+`" }]`)
	if err != nil {
		t.Fatal(err)
	}
	if want := "068c8a2addfd2db48ec6479d"; p.digest != want {
		t.Errorf("got the digest %s, want %s", p.digest, want)
	}
}
