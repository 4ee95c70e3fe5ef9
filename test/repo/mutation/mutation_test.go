package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
)

const sample = `package sample

const limit = 2 + 1

func Last(list []int, ok bool) (int, bool) {
	if ok && len(list) > limit || len(list) == 1 {
		return list[len(list)-1], true
	}
	count := 0
	count++
	panic(count)
}
`

func changesOf(bugs []*bug) (changes []string) {
	for _, b := range bugs {
		changes = append(changes, b.change)
	}
	return changes
}

func TestEachKindOfBugIsPlantedOnlyInCodeThatRuns(t *testing.T) {
	t.Parallel()
	bugs, err := possibleBugs("sample.go", []byte(sample))
	want := []string{
		"removed: count++",
		"negated: ok && len(list) > limit || len(list) == 1",
		"dropped from ||: ok && len(list) > limit",
		"dropped from ||: len(list) == 1",
		"dropped from &&: ok",
		"dropped from &&: len(list) > limit",
		"> becomes >=: len(list) > limit",
		"returns the opposite of: true",
		"without - 1: len(list)-1",
	}
	if got := changesOf(bugs); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q and %v, want %q", got, err, want)
	}
}

func TestSeedChoosesBugsThatCanShareOneBuild(t *testing.T) {
	t.Parallel()
	possible, _ := possibleBugs("sample.go", []byte(sample))
	seen := make(map[*bug]bool)
	for seed := range uint64(50) {
		chosen := choose(possible, 3, seed, "sample")
		if len(chosen) != 3 || !slices.Equal(chosen, choose(possible, 3, seed, "sample")) {
			t.Fatalf("seed %d chooses %q, and then others", seed, changesOf(chosen))
		}
		planted := plant([]byte(sample), chosen)
		_, err := possibleBugs("sample.go", planted)
		if err != nil || strings.Count(string(planted), "\n") != strings.Count(sample, "\n") {
			t.Fatalf("seed %d gives %v, or other lines:\n%s", seed, err, planted)
		}
		for _, b := range chosen {
			seen[b] = true
		}
	}
	if len(seen) != len(possible) {
		t.Errorf("only %d of %d bugs are ever chosen", len(seen), len(possible))
	}
}

func TestReportTellsTheFateOfEachBug(t *testing.T) {
	testsize.ExtendedOnly(t)
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		"go.mod": "module sample\n\ngo 1.26\n",
		"low/low.go": `package low
func Checked(n int) int { return n + 1 }
func CheckedAbove(n int) int { return n - 1 }
func Unchecked(n int) int { return n + 2 }
func Conforming(n int) int { return n * (n + 1) }
func Unused(n int) int { return n - 2 }
func Fraction(x float64) float64 { return x + 1 }
func Signal(c chan int) { close(c) }
`,
		"low/low_test.go": `package low
import "testing"
func Test(t *testing.T) {
	c := make(chan int)
	Signal(c)
	<-c
	if Unchecked(0); Checked(1) != 2 { t.Fail() }
}
`,
		"high/high_test.go": `package high
import ("testing"; "sample/low")
func Test(t *testing.T) { if low.CheckedAbove(1) != 0 { t.Fail() } }
`,
		"driver/driver_test.go": `package driver
import ("os"; "testing"; "sample/low")
func TestOther(t *testing.T) { t.Fail() }
func TestConformance(t *testing.T) {
	if os.Getenv("TRELLIS_TEST_EXTENDED") != "" && low.Conforming(1) != 2 { t.Fail() }
}
`,
	} {
		_ = os.MkdirAll(filepath.Dir(name), 0o700) // WriteFile fails without it
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var output strings.Builder
	o := options{bugs: 10, floor: 67, margin: 10 * time.Second, packages: []string{"./low"}}
	o.then = []testRun{{folder: "high"}, {folder: "driver", conformance: true}}
	err := mutate(t.Context(), o, &output)
	if err == nil || !strings.Contains(err.Error(), "found 66 % of the bugs") {
		t.Errorf("the error is %v, want one about the floor", err)
	}
	for _, want := range []string{
		"SURVIVED: low/low.go:4: without + 2: n + 2\n",
		"SURVIVED, not reached: low/low.go:6: without - 2: n - 2\n",
		"does not compile: low/low.go:7: without + 1: x + 1\n",
		"timed out: low/low.go:8: removed: close(c)\n",
		"low: found 4 of 6\n",
	} {
		if !strings.Contains(output.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &output)
		}
	}
}
