package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

var (
	errIncompatible = errors.New("the exported API is incompatible with the release")
	errLeak         = errors.New("a new export mentions a type of a package that the manual does not list")
	errUnlisted     = errors.New("the exported names have changed; if users must call the new ones, run: " +
		"go run -C test/compat/apidiff . -list")
)

// paths locate a module and the records of its API.
type paths struct{ module, page, snapshot, exports, dropped string }

func main() {
	var p paths
	flag.StringVar(&p.module, "module", "../../..", "`directory` of the module")
	flag.StringVar(&p.page, "page", "../../../docs/guides/daemon/embedding.md",
		"`file` that lists the promised packages")
	flag.StringVar(&p.snapshot, "snapshot", "released.zip", "`file` with the released API")
	flag.StringVar(&p.exports, "exports", "exports.txt", "`file` with the exported names")
	flag.StringVar(&p.dropped, "dropped", "dropped.txt", "`file` with the released names that may change or go")
	write := flag.Bool("write", false, "replace the snapshot and the list of names with the module's API")
	list := flag.Bool("list", false, "replace only the list of names")
	flag.Parse()
	if err := run(p, *write, *list); err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

func run(p paths, write, list bool) error {
	listed, err := readPromise(p.page)
	if err != nil {
		return err
	}
	current, err := loadAPI(p.module, listed)
	switch {
	case err != nil:
		return err
	case write:
		return record(current, p)
	case list:
		return writeExports(p.exports, surfaceOf(current))
	default:
		return check(os.Stdout, current, p)
	}
}

// record makes an API the released one.
func record(current api, p paths) error {
	return errors.Join(
		writeSnapshot(p.snapshot, current),
		writeExports(p.exports, surfaceOf(current)),
		os.WriteFile(p.dropped, nil, 0o644),
	)
}

// check prints each change of the API that is not allowed, and returns an error for each kind.
func check(w io.Writer, current api, p paths) error {
	released, err := readSnapshot(p.snapshot, current.promise)
	if err != nil {
		return fmt.Errorf("reading %s: %w", p.snapshot, err)
	}
	before, after := surfaceOf(released), surfaceOf(current)
	unlisted, err := compareExports(p.exports, after)
	if err != nil {
		return err
	}
	breaks := brokenAliases(before, after)
	for _, target := range targets {
		old := released.modules[target.goos]
		for _, change := range apidiff.ModuleChanges(old, current.modules[target.goos]).Changes {
			harmless := movesInternalType(change.Message, old.Path, current.promise) || changesNATSVersion(change.Message)
			if !change.Compatible && !harmless {
				breaks = append(breaks, target.goos+": "+change.Message)
			}
		}
		fmt.Fprintf(w, "%s: compared %d released packages\n", target.goos, len(old.Packages))
	}
	breaks, err = withoutDropped(breaks, p.dropped)
	if err != nil {
		return err
	}
	return errors.Join(
		report(w, breaks, errIncompatible),
		report(w, newLeaks(before, after), errLeak),
		report(w, unlisted, errUnlisted),
	)
}

// withoutDropped leaves out the findings about the names in a file, which are spelt as in the findings.
func withoutDropped(findings []string, path string) ([]string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for name := range strings.FieldsSeq(string(text)) {
		findings = slices.DeleteFunc(findings, func(finding string) bool {
			return strings.HasPrefix(finding, name+": ") || strings.Contains(finding, ": ./"+name+": ")
		})
	}
	return findings, nil
}

// report prints findings, and returns err if there are any.
func report(w io.Writer, findings []string, err error) error {
	if len(findings) == 0 {
		return nil
	}
	slices.Sort(findings)
	fmt.Fprintln(w, strings.Join(findings, "\n"))
	return err
}

// changesNATSVersion reports whether a change gives a new value to the constant that names the version of nats-server.
func changesNATSVersion(change string) bool {
	return strings.Contains(change, "/core/broker.NATSVersion: value changed from ")
}

// qualifier matches the import path in front of a type's name.
var qualifier = regexp.MustCompile(`[\w./-]+/\w+\.`)

// movesInternalType reports whether a change only gives another path to a package that the promise does not list.
// Programs do not name such a package, so they do not notice. Behind an alias, the two types even print alike; the
// alias is compared on its own.
func movesInternalType(change, module string, listed promise) bool {
	_, types, _ := strings.Cut(change, ": changed from ")
	types = qualifier.ReplaceAllStringFunc(types, func(name string) string {
		if !strings.HasPrefix(name, module+"/") || listed.covers(module, strings.TrimSuffix(name, ".")) {
			return name
		}
		return "internal."
	})
	before, after, found := strings.Cut(types, " to ")
	return found && before == after
}
