package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const sample = `
gate   g   plain      - true
full   sum results    - true
full   a/2 plain      - true
full   r   race       - true
full   b   plain      - true
search s   simulation - TRELLIS_SIMULATION_SEEDS=40
                        true
search t   plain      - true
`

// checkout runs the sample on virtual time, where each unit takes ten minutes.
type checkout struct {
	t                    *testing.T
	folder, tree         string
	failing, interrupted string // names of units

	seeds  []int64
	output strings.Builder // of the last run
	err    error           // likewise
}

func inCheckout(t *testing.T, test func(*checkout)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := &checkout{t: t, folder: t.TempDir(), tree: "one"}
		c.write("table", sample)
		test(c)
	})
}

func (c *checkout) write(name, text string) {
	if err := os.WriteFile(filepath.Join(c.folder, name), []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// expect checks which units some arguments start.
func (c *checkout) expect(args, want string) {
	c.t.Helper()
	var started []string
	c.output.Reset()
	r := &runner{commit: "c0ffee", tree: c.tree, logs: c.folder, output: &c.output}
	r.execute = func(u unit, seed int64) (time.Duration, error) {
		started = append(started, u.name())
		c.seeds = append(c.seeds, seed)
		time.Sleep(10 * time.Minute)
		switch u.name() {
		case c.interrupted:
			runtime.Goexit()
		case c.failing:
			return 0, errors.New("exit status 1")
		}
		return 0, nil
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.err = r.load(filepath.Join(c.folder, "table"))
		if c.err == nil {
			c.err = r.run(strings.Fields(args))
		}
	}()
	<-done
	if got := strings.Join(started, " "); got != want {
		c.t.Fatalf("%q started %q, want %q; error: %v", args, got, want, c.err)
	}
}

func (c *checkout) said(text string) {
	c.t.Helper()
	if all := fmt.Sprint(&c.output, c.err); !strings.Contains(all, text) {
		c.t.Errorf("%q is not in:\n%s", text, all)
	}
}

func TestInterruptedRunRepeatsNoFinishedUnit(t *testing.T) {
	order := []string{"g", "a.1", "a.2", "b", "r", "sum"}
	t.Parallel()
	for i, name := range order {
		t.Run(name, func(t *testing.T) {
			inCheckout(t, func(c *checkout) {
				c.interrupted = name
				c.expect("full", strings.Join(order[:i+1], " "))
				c.interrupted = ""
				rest := strings.Join(order[i:], " ")
				if name == "b" { // both have waited equally long, and r is first in the table
					rest = "r b sum"
				}
				c.expect("full", rest)
				c.expect("full", "")
				c.said("yet to pass: 0")
			})
		})
	}
}

func TestRunStopsAtItsLimitAndListsWhatRemains(t *testing.T) {
	inCheckout(t, func(c *checkout) {
		c.expect("full --for 30m", "g a.1 a.2")
		c.said("yet to pass: 3 =====\nfull   r ")
		c.said("\n3 passed, 0 failed\n")
		c.expect("list", "")
		c.said("passed at c0ffee on ")
	})
}

func TestChangedFilesBeginWithFailedUnitsAndThenTheOldest(t *testing.T) {
	inCheckout(t, func(c *checkout) {
		c.failing = "a.2"
		c.expect("sum b r g a", "sum b r g a.1 a.2")
		c.said("\n5 passed, 1 failed\n")
		c.said(errUnitFailed.Error())
		c.expect("full", "a.2 sum")
		c.tree = "two"
		c.expect("full", "a.2 b g a.1 r sum")
	})
}

func TestGateAndNamedUnitsRunAlsoAfterAPass(t *testing.T) {
	inCheckout(t, func(c *checkout) {
		for range 2 {
			c.expect("", "g")
			c.expect("a.2 r", "a.2 r")
		}
		c.expect("full", "a.1 b sum")
	})
}

func TestSearchContinuesAndRepeatsSeedsThatFailed(t *testing.T) {
	inCheckout(t, func(c *checkout) {
		c.expect("search --for 20m s", "s s")
		c.failing = "s"
		c.expect("search --for 1h s", "s")
		c.failing = ""
		c.tree = "two"
		c.expect("search", "s t")
		first := c.seeds[0]
		if want := []int64{first, first + 40, first + 80, first + 80}; !slices.Equal(c.seeds[:4], want) {
			c.t.Errorf("the seeds were %v, want %v", c.seeds[:4], want)
		}
		c.expect("full --for 1s", "g")
		c.said("seeds passed: 120,")
	})
}

func TestBadInputRunsNothing(t *testing.T) {
	inCheckout(t, func(c *checkout) {
		for args, cause := range map[string]string{
			"g nothing":      `no unit "nothing"`,
			"full b":         "takes no names",
			"full --for 30":  "positive duration",
			"full --for -1m": "positive duration",
			"search g":       `among the searches, there is no unit "g"`,
		} {
			c.expect(args, "")
			c.said(cause)
		}
		c.write("record.json", "{")
		c.expect("full", "")
		c.said("record.json is damaged")
	})
}
