//go:build integration

package released

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
)

var addNames = flag.Bool("add-names", false, "add the names of the program under test to testdata/names")

func namesPath(kind string) string { return filepath.Join("testdata", "names", kind+".txt") }

func releasedNames(t *testing.T, kind string) []string {
	t.Helper()
	text := must(os.ReadFile(namesPath(kind)))(t)
	return strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
}

func TestReleasedNamesStillExist(t *testing.T) {
	t.Parallel()
	for kind, list := range map[string]func(*testing.T) []string{
		"options": optionNames, "commands": commandNames, "metrics": metricNames,
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			released, current := releasedNames(t, kind), list(t)
			if *addNames {
				released = slices.Compact(slices.Sorted(slices.Values(append(released, current...))))
				check(t, os.WriteFile(namesPath(kind), []byte(strings.Join(released, "\n")+"\n"), 0o644))
			}
			if len(released) == 0 {
				t.Fatal("the list of released names is empty")
			}
			for _, name := range released {
				linuxOnly := kind == "metrics" && strings.HasPrefix(name, "process_")
				if !slices.Contains(current, name) && (!linuxOnly || runtime.GOOS == "linux") {
					t.Errorf("%s was released and is gone", name)
				}
			}
		})
	}
}

var backquoted = regexp.MustCompile("`([^`]+)`")

func backquotedWords(text string) (words []string) {
	for _, match := range backquoted.FindAllStringSubmatch(text, -1) {
		words = append(words, match[1])
	}
	return words
}

// optionNames lists every option and alias by its full path. It reads the reference that the program prints from the
// tables it parses configuration with. There, a table that several blocks share appears once, with all their paths.
func optionNames(t *testing.T) []string {
	type table struct {
		path string     // the first of its paths, which the paths of nested tables begin with
		rows [][]string // the name and aliases of each option
	}
	tables := make(map[string]*table)
	roots := []string{""}
	var open *table
	for line := range strings.Lines(trellis(t, "", "config", "docs")) {
		heading, isHeading := strings.CutPrefix(strings.TrimSpace(line), "## ")
		paths := backquotedWords(heading)
		switch {
		case isHeading && heading == "Top level":
			open = &table{}
			tables[""] = open
		case isHeading && len(paths) == 0: // flags
			open = nil
		case isHeading:
			if _, driver, found := strings.Cut(heading, ": driver "); found {
				paths[0] += "(" + driver + ")"
			}
			open = &table{path: paths[0] + "."}
			for _, path := range paths {
				tables[path+"."] = open
				roots = append(roots, path+".")
			}
		case open != nil && strings.HasPrefix(line, "| `"):
			open.rows = append(open.rows, backquotedWords(strings.Split(line, "|")[1]))
		}
	}
	var names []string
	var walk func(prefix string, in *table)
	walk = func(prefix string, in *table) {
		for _, row := range in.rows {
			for _, name := range row {
				names = append(names, prefix+name)
			}
			if nested := tables[in.path+row[0]+"."]; nested != nil {
				walk(prefix+row[0]+".", nested)
			}
		}
	}
	for _, root := range roots {
		walk(root, tables[root])
	}
	return append(names, driverOptionNames()...)
}

var (
	flagName = regexp.MustCompile(`(?:^|, )--?([\w-]+)`)
	columns  = regexp.MustCompile(`\s{2,}`)
)

// commandNames lists every sub-command and flag, as the help texts show them.
func commandNames(t *testing.T) []string {
	var names []string
	var walk func(words []string)
	walk = func(words []string) {
		command := strings.Join(append([]string{"trellis"}, words...), " ")
		names = append(names, command)
		section := ""
		for line := range strings.Lines(trellis(t, "", append(slices.Clone(words), "--help")...)) {
			entry := columns.Split(strings.TrimSpace(line), 2)[0]
			switch {
			case entry == "":
			case !strings.HasPrefix(line, " "):
				section = strings.ToLower(entry)
			case section == "commands:":
				for name := range strings.SplitSeq(entry, ", ") {
					walk(append(slices.Clone(words), name))
				}
			case strings.HasSuffix(section, "options:") && strings.HasPrefix(entry, "-"):
				for _, match := range flagName.FindAllStringSubmatch(entry, -1) {
					names = append(names, command+" -"+match[1])
				}
			}
		}
	}
	walk(nil)
	return names
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (\w+) (\w+)$`)
	metricSample = regexp.MustCompile(`(?m)^(\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// metricNames lists every metric with its type and with each of its labels. The server has one of everything that has
// metrics of its own.
func metricNames(t *testing.T) []string {
	module := must(filepath.Abs(filepath.Join("..", "..", "..", "wasm", "testdata", "granted.wasm")))(t)
	s := server.Start(t, server.Options{Args: web.AnyPort, Config: fmt.Sprintf(`
		jetstream { store_dir: state }
		authorization { user: ann, password: p }
		transforms: [ { name: counts, wasm: %q, on: publish, subjects: a
			grants: { clock: true, random: true, log: true, metrics: true, state: 100, files: "." } } ]`, module)})
	nc := natsgo.Connect(t, s.URL("ann:p"))
	counted := natsgo.Subscribe(t, nc, "a")
	natsgo.Publish(t, nc, "a", "norders") // makes the module report a counter
	natsgo.Expect(t, counted, "a", "1")
	must(nc.Request("$JS.API.STREAM.CREATE.S", []byte(`{"name":"S"}`), natsgo.Patience))(t)
	must(nc.Request("$JS.API.CONSUMER.CREATE.S.C", []byte(`{"stream_name":"S","config":{"durable_name":"C"}}`),
		natsgo.Patience))(t)

	page := web.Of(s, t).Get("/metrics").Body
	var names []string
	for _, match := range metricType.FindAllStringSubmatch(page, -1) {
		names = append(names, match[1]+" "+match[2])
	}
	for _, sample := range metricSample.FindAllStringSubmatch(page, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(sample[2], -1) {
			names = append(names, sample[1]+"{"+label[1]+"}")
		}
	}
	return names
}
