package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
)

const (
	product = "package p\nfunc F() int { return 1 }\n"
	tests   = "package p\nfunc TestA() { a() }\nfunc TestB() { run(testB) }\nfunc testB() { b() }\nfunc h() { c() }\n"
)

func write(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

func TestChangeSelectsTheTestsThatItCanAffect(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("NOT TESTED: git is not installed")
	}
	edited := func(old string) string { return strings.Replace(tests, old, " other()", 1) }
	named := func(test string) selection { return selection{"p": {tests: []string{test}}} }
	whole := selection{"p": {whole: true}}
	for _, test := range []struct {
		name, file, text string
		want             selection
	}{
		{"edited test", "p/p_test.go", edited(" a()"), named("TestA")},
		{"edited body", "p/p_test.go", edited(" b()"), named("TestB")},
		{"new test and helper", "p/new_test.go", "package p\nfunc TestC() { d() }\nfunc d() {}\n", named("TestC")},
		{"edited helper", "p/p_test.go", edited(" c()"), whole},
		{"edited product", "p/p.go", strings.Replace(product, "1", "2", 1), whole},
		{"comment", "p/p.go", strings.Replace(product, "func", "// F is one.\nfunc", 1), selection{}},
		{"package without tests", "q/q.go", product, selection{}},
		{"testdata", "p/testdata/x_test.go", tests, selection{}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			write(t, root, map[string]string{"p/p.go": product, "p/p_test.go": tests})
			var tree []byte
			for _, command := range []string{"init", "add .", "write-tree"} {
				out, err := git(root, strings.Fields(command)...)
				if err != nil {
					t.Fatal(err)
				}
				tree = out
			}
			write(t, root, map[string]string{test.file: test.text})
			got, err := changedTests(root, strings.TrimSpace(string(tree)))
			if err != nil || !reflect.DeepEqual(got, test.want) {
				t.Errorf("got %v, %v; want %v", got, err, test.want)
			}
		})
	}
}

const failsOnce = `package p

import ("os"; "testing")

func TestFlaky(t *testing.T) {
	if os.Getenv("TRELLIS_TEST_EXTENDED") == "" {
		t.Skip()
	}
	runs, _ := os.ReadFile("runs")
	os.WriteFile("runs", append(runs, 0), 0o600)
	if len(runs) == 2 {
		t.Fail()
	}
}
`

func TestExtendedTestThatFailsOnceFailsTheRun(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	folder := t.TempDir()
	write(t, folder, map[string]string{"go.mod": "module p\ngo 1.26\n", "p_test.go": failsOnce})
	o := options{runs: 5, duration: time.Hour, logs: folder}
	jobs, err := stressPackages(t.Context(), o, selection{folder: {tests: []string{"TestFlaky"}}})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	failures := report(&out, jobs)
	named := strings.Contains(out.String(), "run 3 ") && strings.Contains(out.String(), "FAIL: TestFlaky")
	if failures != 1 || !named {
		t.Errorf("got %d failures:\n%s", failures, &out)
	}
}

func TestChangedTestRunsAlthoughTheTimeIsUp(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	folder := t.TempDir()
	const source = "package p\nimport \"testing\"\nfunc TestA(*testing.T) {}\nfunc TestB(*testing.T) {}\n"
	write(t, folder, map[string]string{"go.mod": "module p\ngo 1.26\n", "p_test.go": source})
	o := options{runs: 5, duration: time.Nanosecond, logs: folder}
	jobs, err := stressPackages(t.Context(), o, selection{folder: {tests: []string{"TestA"}, whole: true}})
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	failures := report(&out, jobs)
	lines := strings.Split(out.String(), "\n")
	isTrue := strings.HasPrefix(lines[0], "ok ") && strings.Contains(lines[1], "NOT TESTED")
	if failures != 0 || !isTrue || !strings.Contains(lines[1], "0 of 2") {
		t.Errorf("got %d failures:\n%s", failures, &out)
	}
}
