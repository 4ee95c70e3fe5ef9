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
	errLeak         = errors.New("a new export mentions an internal type; move it to an internal package")
	errUnlisted     = errors.New("the exported names have changed; if users must call the new ones, run: " +
		"go run -C test/compat/apidiff . -list")
)

// paths locate a module and the records of its API.
type paths struct{ module, snapshot, exports string }

func main() {
	var p paths
	flag.StringVar(&p.module, "module", "../../..", "`directory` of the module")
	flag.StringVar(&p.snapshot, "snapshot", "released.zip", "`file` with the released API")
	flag.StringVar(&p.exports, "exports", "exports.txt", "`file` with the exported names")
	write := flag.Bool("write", false, "replace the snapshot and the list of names with the module's API")
	list := flag.Bool("list", false, "replace only the list of names")
	flag.Parse()
	current, err := loadAPI(p.module)
	switch {
	case err != nil:
	case *write:
		err = record(current, p)
	case *list:
		err = writeExports(p.exports, surfaceOf(current))
	default:
		err = check(os.Stdout, current, p)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

// record makes an API the released one.
func record(current api, p paths) error {
	return errors.Join(writeSnapshot(p.snapshot, current), writeExports(p.exports, surfaceOf(current)))
}

// check prints each change of the API that is not allowed, and returns an error for each kind.
func check(w io.Writer, current api, p paths) error {
	released, err := readSnapshot(p.snapshot)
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
		for _, change := range apidiff.ModuleChanges(released[target.goos], current[target.goos]).Changes {
			if !change.Compatible && !movesInternalType(change.Message) && !changesNATSVersion(change.Message) {
				breaks = append(breaks, target.goos+": "+change.Message)
			}
		}
		fmt.Fprintf(w, "%s: compared %d released packages\n", target.goos, len(released[target.goos].Packages))
	}
	return errors.Join(
		report(w, breaks, errIncompatible),
		report(w, newLeaks(before, after), errLeak),
		report(w, unlisted, errUnlisted),
	)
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

// internalFolders matches the folders from "internal" down to a package, without the package's own.
var internalFolders = regexp.MustCompile(`/internal/(\w+/)*`)

// movesInternalType reports whether a change only gives an internal package another path. Other modules cannot name
// such a package, so they do not notice. Behind an alias, the two types even print alike; the alias is compared on its
// own.
func movesInternalType(change string) bool {
	_, types, _ := strings.Cut(internalFolders.ReplaceAllString(change, "/internal/"), ": changed from ")
	before, after, found := strings.Cut(types, " to ")
	return found && before == after
}
