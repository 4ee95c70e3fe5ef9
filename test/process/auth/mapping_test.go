//go:build integration

package auth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// rewrites publishes on the first subject of each pair to a server with the
// mapping and expects the message on the second.
func rewrites(t *testing.T, source, destination string, pairs ...string) {
	t.Helper()
	s := start(t, fmt.Sprintf("mappings { %q: %q }\n", source, destination))
	c := wire.Ready(t, s.Addr())
	c.Send("SUB > 1\r\n")
	for i := 0; i < len(pairs); i += 2 {
		c.Send(wire.Pub(pairs[i], "x"))
		c.Expect(wire.Msg(pairs[i+1], "1", "x"))
	}
}

func TestMappings(t *testing.T) {
	t.Parallel()
	for _, line := range []struct {
		name string
		test func(*testing.T)
	}{
		{"spec 03 #101 mapping precedes the permission check", mappedBeforePermissions},
		{"spec 03 #102 only one mapping applies", func(t *testing.T) {
			c := wire.Ready(t, start(t, `mappings { "m1.*": "m2.$1", "m2.*": "m3.$1" }`).Addr())
			c.Send("SUB > 1\r\n", wire.Pub("m1.k", "x"), wire.Pub("m2.k", "x"))
			c.Expect(wire.Msg("m2.k", "1", "x"), wire.Msg("m3.k", "1", "x"))
		}},
		{"spec 03 #103 weights split traffic", func(t *testing.T) {
			shares(t, `[ { dest: b, weight: 20% }, { dest: c, weight: 30 } ]`, map[string]int{"b": 20, "c": 30, "a": 50})
			shares(t, `{ dest: b, weight: 40 }`, map[string]int{"b": 40, "a": 60})
		}},
		{"spec 03 #104 partial weights on the source drop messages", lostMessages},
		{"spec 03 #106 every mapping function", everyFunction},
		{"spec 03 #107 partition matches known vectors", func(t *testing.T) {
			rewrites(t, "p.*", "o.{{partition(3,1)}}.{{partition(100,1)}}", "p.a", "o.1.20", "p.orders", "o.2.20", "p.user-42", "o.0.99", "p.Ünïcode", "o.0.79")
			rewrites(t, "p2.*.*", "o.{{partition(10,1,2)}}.{{partition(10,2,1)}}.{{partition(10,2)}}", "p2.a.b", "o.6.8.7", "p2.us.cust1", "o.7.5.1")
			rewrites(t, "p3.>", "o.{{partition(10)}}.>", "p3.a", "o.5.a", "p3.a.b", "o.9.a.b", "p3.foo.bar.baz", "o.0.foo.bar.baz")
		}},
		{"spec 03 #108 partition joins tokens without separator", func(t *testing.T) {
			rewrites(t, "p2.*.*", "o.{{partition(10,1,2)}}", "p2.ab.c", "o.1", "p2.a.bc", "o.1")
		}},
		{"spec 03 #109 invalid destinations give exact errors", refusedDestinations},
		{"spec 03 #110 destination syntax", func(t *testing.T) {
			rewrites(t, "d.*.*", "o.d.$2.$1.$x.$", "d.1.2", "o.d.2.1.$x.$")
			rewrites(t, "d.*", "o.{{ Wildcard( 1 ) }}", "d.1", "o.1")
			refusesMapping(t, "d.*", "{{WILDCARD(1)}}", "invalid mapping destination: unknown function in {{WILDCARD(1)}}")
		}},
		{"spec 03 #111 literal source allows only partition and random", func(t *testing.T) {
			rewrites(t, "plit.a.b", "o.{{partition(100)}}.{{random(1)}}", "plit.a.b", "o.37.0")
			for _, call := range []string{"wildcard(1)", "left(1,2)", "right(1,2)", "split(1,-)", "splitFromLeft(1,2)", "splitFromRight(1,2)", "sliceFromLeft(1,2)", "sliceFromRight(1,2)"} {
				refusesMapping(t, "a.b", "o.{{"+call+"}}", "invalid mapping destination: wildcard index out of range in {{"+call+"}}")
			}
		}},
	} {
		t.Run(line.name, func(t *testing.T) {
			t.Parallel()
			line.test(t)
		})
	}
}

func mappedBeforePermissions(t *testing.T) {
	s := start(t, `accounts { A {
		mappings { "in.*": "out.$1" }
		users: [
			{ user: out, password: p, permissions: { publish: "out.ok", subscribe: ">" } }
			{ user: in, password: p, permissions: { publish: "in.>", subscribe: ">" } }
		] } }`)
	c := accepted(t, s, password("out", "p"))
	c.Send("SUB > 1\r\n", wire.Pub("in.ok", "x"))
	c.Expect(wire.Msg("out.ok", "1", "x"))
	c.Send(wire.Pub("in.no", "x"))
	c.ExpectErr(`Permissions Violation for Publish to "out.no"`)
	c = accepted(t, s, password("in", "p"))
	c.Send(wire.Pub("in.ok", "x"))
	c.ExpectErr(`Permissions Violation for Publish to "out.ok"`)
}

// published is how many messages shares publishes.
const published = 10000

// shares publishes on a and counts, in percent, where messages arrive.
func shares(t *testing.T, destinations string, want map[string]int) {
	t.Helper()
	s := start(t, fmt.Sprintf("mappings { a: %s }\n", destinations))
	c := wire.Ready(t, s.Addr())
	c.Send("SUB * 1\r\n", strings.Repeat(wire.Pub("a", "x"), published))
	got := map[string]int{}
	total := 0
	for _, n := range want {
		total += n
	}
	count(t, c, got)
	arrived := 0
	for subject, n := range got {
		arrived += n
		// Twenty standard deviations of a fair draw are under 10 %.
		if off := float64(n)/published*100 - float64(want[subject]); off < -5 || off > 5 {
			t.Errorf("%s: %d of %d messages on %s, want %d %%", destinations, n, published, subject, want[subject])
		}
	}
	if total == 100 && arrived != published {
		t.Errorf("%s: %d of %d messages arrived", destinations, arrived, published)
	}
}

// count reads messages up to a PONG.
func count(t *testing.T, c *wire.Conn, got map[string]int) {
	t.Helper()
	c.Send("PING\r\n")
	for {
		op := c.Next()
		if op == "PONG\r\n" {
			return
		}
		fields := strings.Fields(op)
		if len(fields) < 2 || fields[0] != "MSG" {
			t.Fatalf("got %q", op)
		}
		got[fields[1]]++
	}
}

func lostMessages(t *testing.T) {
	shares(t, `[ { dest: a, weight: 40 }, { dest: b, weight: 40 } ]`, map[string]int{"a": 40, "b": 40})
	c := wire.Ready(t, start(t, `mappings { a: { dest: a, weight: 0 } }`).Addr(), `"headers":true`, `"no_responders":true`)
	c.Send("SUB a 1\r\n", "SUB inbox 2\r\n", wire.Pub("a", "lost"), wire.PubReply("a", "inbox", "lost"))
	c.Expect(wire.NoResponders("", "inbox", "2"))
	c.Sync()
}

func everyFunction(t *testing.T) {
	for _, c := range []struct{ destination, token, want string }{
		{"$1", "t", "t"},
		{"{{wildcard(1)}}", "t", "t"},
		{"{{left(1,3)}}", "abcde", "abc"},
		{"{{left(1,0)}}", "abcde", "abcde"},
		{"{{left(1,5)}}", "abcde", "abcde"},
		{"{{right(1,3)}}", "abcde", "cde"},
		{"{{right(1,-1)}}", "abcde", "abcde"},
		{"{{right(1,9)}}", "abcde", "abcde"},
		{"{{splitFromLeft(1,3)}}", "abcde", "abc.de"},
		{"{{splitFromLeft(1,0)}}", "abcde", "abcde"},
		{"{{splitFromLeft(1,5)}}", "abcde", "abcde"},
		{"{{splitFromRight(1,3)}}", "abcde", "ab.cde"},
		{"{{splitFromRight(1,5)}}", "abcde", "abcde"},
		{"{{sliceFromLeft(1,3)}}", "1234567890", "123.456.789.0"},
		{"{{sliceFromLeft(1,10)}}", "1234567890", "1234567890"},
		{"{{sliceFromRight(1,3)}}", "1234567890", "1.234.567.890"},
		{"{{sliceFromRight(1,-3)}}", "1234567890", "1234567890"},
		{"{{split(1,-)}}", "a-b-c", "a.b.c"},
		{"{{split(1,-)}}", "-a-b-", "a.b"},
		{"{{split(1,-)}}", "a--b", "a.b"},
		{"{{split(1,<>)}}", "a<>b", "a.b"},
		{"{{partition(0,1)}}", "t", "0"},
		{"{{random(0)}}", "t", "0"},
	} {
		rewrites(t, "in.*", "out."+c.destination, "in."+c.token, "out."+c.want)
	}
	rewrites(t, "f.*.>", "o.f.$1.k.>", "f.1.2.3", "o.f.1.k.2.3")
	rewrites(t, "spl3.*.*", "{{split(2,-)}}.{{split(1,/)}}", "spl3.a/b.c-d", "c.d.a.b")
}

// refusesMapping starts a server with the mapping and expects it to refuse.
func refusesMapping(t *testing.T, source, destination, want string) {
	t.Helper()
	s := server.Launch(t, server.Options{Config: fmt.Sprintf("mappings { %q: %q }\n", source, destination)})
	if code := s.Wait(); code != 1 {
		t.Errorf("%q -> %q: exit code %d", source, destination, code)
	}
	if full := fmt.Sprintf("Error adding mapping for %q to %q : %s", source, destination, want); !strings.Contains(s.Stderr(), full) {
		t.Errorf("%q -> %q: no %q in\n%s", source, destination, full, s.Stderr())
	}
}

func refusedDestinations(t *testing.T) {
	const prefix = "invalid mapping destination: "
	for _, c := range []struct{ source, destination, want string }{
		{"a.*", "b..c", prefix + "invalid transform"},
		{"a.*", "b.c d", prefix + "invalid transform"},
		{"a.>", "b.>.c", prefix + "invalid transform in c"},
		{"a.*", "b.{{foo(1)}}", prefix + "unknown function in {{foo(1)}}"},
		{"a.*", "b.{{wildcard(2)}}", prefix + "wildcard index out of range in {{wildcard(2)}}: [2]"},
		{"a.b", "b.{{wildcard(1)}}", prefix + "wildcard index out of range in {{wildcard(1)}}"},
		{"a.*", "b.{{split(1)}}", prefix + "not enough arguments passed to the function in {{split(1)}}"},
		{"a.*", "b.{{random(1,2)}}", prefix + "not enough arguments passed to the function in {{random(1,2)}}"},
		{"a.*", "b.{{left(1,2,3)}}", prefix + "too many arguments passed to the function in {{left(1,2,3)}}"},
		{"a.*", "b.{{random(x)}}", prefix + "function argument is invalid or in the wrong format in {{random(x)}}"},
		{"a.*", "b.{{partition(99999999999,1)}}", prefix + "function argument is invalid or in the wrong format in {{partition(99999999999,1)}}"},
		{"a.*", "b.{{split(1, - )}}", prefix + "function argument is invalid or in the wrong format in {{split(1, - )}}"},
		{"a.*", "b.*", "invalid subject"},
		{"a.>", "b", "invalid subject"},
	} {
		refusesMapping(t, c.source, c.destination, c.want)
	}
	for destinations, want := range map[string]string{
		"[ { dest: b, weight: 60 }, { dest: c, weight: 60 } ]": "total weight needs to be <= 100",
		"[ { dest: b, weight: 60 }, { dest: b, weight: 10 } ]": `duplicate entry for "b"`,
	} {
		s := server.Launch(t, server.Options{Config: "mappings { a: " + destinations + " }\n"})
		if s.Wait() != 1 || !strings.Contains(s.Stderr(), `Error adding mapping for "a" : `+want) {
			t.Errorf("%s: no %q in\n%s", destinations, want, s.Stderr())
		}
	}
}
