package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"golang.org/x/exp/apidiff"
)

var errIncompatible = errors.New("the exported API is incompatible with the release")

func main() {
	dir := flag.String("module", "../../..", "`directory` of the module")
	snapshot := flag.String("snapshot", "released.zip", "`file` with the released API")
	write := flag.Bool("write", false, "replace the snapshot with the module's API")
	flag.Parse()
	var err error
	if *write {
		err = record(*dir, *snapshot)
	} else {
		err = check(os.Stdout, *dir, *snapshot)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "apidiff:", err)
		os.Exit(1)
	}
}

// record writes the API of the module in dir to the snapshot file.
func record(dir, snapshot string) error {
	current, err := loadAPI(dir)
	if err != nil {
		return err
	}
	return writeSnapshot(snapshot, current)
}

// check prints each incompatible change of the module in dir, and returns errIncompatible if there is one.
func check(w io.Writer, dir, snapshot string) error {
	released, err := readSnapshot(snapshot)
	if err != nil {
		return fmt.Errorf("reading %s: %w", snapshot, err)
	}
	current, err := loadAPI(dir)
	if err != nil {
		return err
	}
	compatible := true
	for _, target := range targets {
		before, after := released[target.goos], current[target.goos]
		for _, change := range apidiff.ModuleChanges(before, after).Changes {
			if !change.Compatible && !movesInternalType(change.Message) {
				compatible = false
				fmt.Fprintf(w, "%s: %s\n", target.goos, change.Message)
			}
		}
		fmt.Fprintf(w, "%s: compared %d released packages\n", target.goos, len(before.Packages))
	}
	if !compatible {
		return errIncompatible
	}
	return nil
}

// internalFolders matches the folders from "internal" down to a package, without the package's own.
var internalFolders = regexp.MustCompile(`/internal/(\w+/)*`)

// movesInternalType reports whether a change only gives an internal package another path. Other modules cannot name
// such a package, so they do not notice.
func movesInternalType(change string) bool {
	_, types, _ := strings.Cut(internalFolders.ReplaceAllString(change, "/internal/"), ": changed from ")
	before, after, found := strings.Cut(types, " to ")
	return found && before == after && internalFolders.MatchString(change)
}
