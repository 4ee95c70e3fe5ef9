package store

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

func TestMoveFromIsPlannedOrRefused(t *testing.T) {
	t.Parallel()
	const dir, cluster = "store_dir: d\n", "jetstream {}\ncluster { port: 1 }\n"
	const sealed, channels = "fake, seal { key: k }", "streaming { store: file, dir: s, encryption_key: k }\n"
	from := func(name, driver, sources string) string {
		return fmt.Sprintf("%s { driver: %s, move_from: %s }\n", name, driver, sources)
	}
	a := from("a", "fake", "[]")
	for _, c := range []struct{ top, block, want string }{
		{dir, from("a", "fake", "default"), "default>a() default a"},
		{dir, a + from("b", "fake", "[a, memory]"), "a>b() memory>b() default b"},
		{dir, a + from("b", "fake", "a") + from("c", "far", "b"), "a>c() b>c() default c"},
		{cluster, a + from("b", "fake", "a") + from("c", "far", "b"), "a>b() b>c() default c"},
		{dir, from("a", "fake", "gone"), `there is no store "gone"`},
		{"", from("a", "fake", "default"), "without store_dir"},
		{dir, a + from("b", "fake", "default") + "default: a", `to move the default store, write "a"`},
		{dir, from("a", "fake", "a"), "to itself"},
		{dir, from("a", "fake", `""`), "must not be empty"},
		{dir, from("a", "fake", "true"), "a string or a list"},
		{dir, from("a", "fake", "b") + from("b", "fake", "a"), "cycle (a -> b -> a)"},
		{dir, a + from("b", "fake", "a") + from("c", "fake", "a"), `already moves to store "b"`},
		{dir, from("a", "memory", "default"), "is volatile"},
		{dir, from("a", sealed, "[]") + from("b", "fake", "a"), `"a" is encrypted, but store "b" is not`},
		{dir, from("a", sealed, "[]") + from("b", sealed, "a"), "a>b()"},
		{dir, a + from("b", sealed, "a"), "a>b()"},
		{dir + "jetstream { key: k }\n", from("a", "fake", "default"), "default>a()"},
		{dir + channels, from("a", "fake", "streaming"), `"streaming" is encrypted`},
		{dir + channels, from("a", "fake", "streaming") + "streaming: a", "streaming>a()"},
		{cluster, from("a", "far", "[]") + from("b", "far", "a"), "both shared"},
	} {
		plan, err := NewPlan(options(t, c.top+"storage {\n"+c.block+"\n}"), newProgram())
		got := fmt.Sprint(err)
		if err == nil {
			for _, move := range plan.Moves() {
				got += fmt.Sprintf(" %s>%s(%s)", move.From, move.To, move.Warning)
			}
			got += " default " + plan.Of(Default)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%sgot %s, want %s", c.block, got, c.want)
		}
	}
}

const streamingKey = "\nstreaming { encryption_key: k }"

func TestStoreStillOpensAfterTheStreamingKeyHasGoneToAnother(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.load(`{ a { driver: fake } }` + streamingKey)
	s.stores.Close(t.Context())
	s.boot()
	s.load(`{ a { driver: fake }, c { driver: file, dir: x }, b { driver: far, move_from: [a, c] } }` + streamingKey)
	for name, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if got := s.stores.Store(name).Sealed(); got != want {
			t.Errorf("store %s: sealed is %t", name, got)
		}
	}
}

func TestReloadRefusesTheStreamingKeyForAnOpenPlainStore(t *testing.T) {
	t.Parallel()
	s := newServer(t)
	s.load(`{ a { driver: fake }, b { driver: far }, default: a }` + streamingKey)
	_, err := s.prepare(`{ a { driver: fake }, b { driver: far, move_from: a } }` + streamingKey)
	if !strings.Contains(fmt.Sprint(err), "it is not encrypted") {
		t.Errorf("got %v", err)
	}
}

func TestMovesEndInAStoreThatStaysUnlessTheyFormACycle(t *testing.T) {
	t.Parallel()
	const stores = 4
	random := rand.New(rand.NewPCG(1, 1))
	for range 100 {
		target, sources := make(map[string]string), make(map[string][]string)
		for _, i := range random.Perm(stores)[random.IntN(stores):] {
			from, to := fmt.Sprint("s", i), fmt.Sprint("s", random.IntN(stores))
			target[from] = to
			sources[to] = append(sources[to], from)
		}
		block, cyclic, end := "default: s0\n", false, make(map[string]string)
		for i := range stores {
			name := fmt.Sprint("s", i)
			block += fmt.Sprintf("%s { driver: fake, move_from: [%s] }\n", name, strings.Join(sources[name], ", "))
			for at, steps := target[name], 0; at != "" && steps < stores; at, steps = target[at], steps+1 {
				end[name] = at
				cyclic = cyclic || at == name
			}
		}
		plan, err := NewPlan(options(t, "storage {\n"+block+"}"), newProgram())
		if cyclic != (err != nil) {
			t.Fatalf("%sgot %v", block, err)
		}
		for from, want := range end {
			if !cyclic && plan.moveTarget(from) != want {
				t.Fatalf("%s%s moves to %q", block, from, plan.moveTarget(from))
			}
		}
	}
}
