package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestTableReadsTheSameInEveryLayout(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	for range 200 {
		var want []unit
		text, end := pick("", "\ufeff"), pick("\n", "\r\n", " \n\n", "\n# a comment\n")
		for i := range 1 + random.IntN(5) {
			u := unit{
				tier: tiers[random.IntN(len(tiers))], row: fmt.Sprint("u", i), mode: pick(modes...),
				tools: pick("-", "cc,db"), command: "run this", shards: 1 + random.IntN(3),
			}
			columns := []string{string(u.tier), fmt.Sprint(u.row, "/", u.shards), u.mode, u.tools, "run"}
			text += strings.Join(columns, pick(" ", "\t", "   ")) + pick(" ", end+"\t") + "this" + end
			for u.shard = 1; u.shard <= u.shards; u.shard++ {
				want = append(want, u)
			}
		}
		got, err := parseTable(text)
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("%q: got %v, %v; want %v", text, got, err, want)
		}
	}
}

func TestBadTableIsRefusedWithItsCause(t *testing.T) {
	t.Parallel()
	for text, cause := range map[string]string{
		"":                                       "no units",
		"\ngate a plain -":                       "line 2: want",
		"fast a plain - x":                       `tier "fast"`,
		"gate a/0 plain - x":                     `name "a/0"`,
		"gate list plain - x":                    "reserved",
		"gate a slow - x":                        `mode "slow"`,
		"gate a/2 plain - x\nfull a.1 plain - x": "used twice",
	} {
		if _, err := parseTable(text); err == nil || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: got %v, want %q", text, err, cause)
		}
	}
}

func FuzzTableNamesEachUnitOnce(f *testing.F) {
	f.Add(sample)
	f.Fuzz(func(t *testing.T, text string) {
		units, _ := parseTable(text)
		for _, u := range units {
			if found, err := named(units, []string{u.name()}); len(found) != 1 {
				t.Errorf("%s selects %v, %v", u.name(), found, err)
			}
		}
	})
}
