package main

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// testName splits the name of a checklist test into the line's ID and the rest, which must match description.
var testName = regexp.MustCompile(`^(spec \d\d (?:#|scenario )\d+)(.*)$`)

// description is restricted because a slash would start a nested test, and because t.TempDir copies characters such
// as commas and dollar signs into paths that tests write into configuration files.
var description = regexp.MustCompile(`^( [\w.'-]+)+$`)

// testNames maps the ID of each checklist line to the positions of the string literals that name its tests. It reads
// the test files below root, including those of nested modules.
func testNames(root string) (map[string][]string, error) {
	names := make(map[string][]string)
	err := filepath.WalkDir(root, func(path string, item fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if item.IsDir() {
			if name := item.Name(); path != root && (strings.HasPrefix(name, ".") || name == "node_modules" || name == "testdata" || name == "target") {
				return filepath.SkipDir
			}
			return nil
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		return namesOf(path, names)
	})
	return names, err
}

// namesOf adds the names found in one file. It reads tokens, so that comments do not count.
func namesOf(path string, names map[string][]string) error {
	source, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	files := token.NewFileSet()
	file := files.AddFile(path, -1, len(source))
	var s scanner.Scanner
	s.Init(file, source, nil, 0)
	for {
		pos, tok, literal := s.Scan()
		if tok == token.EOF {
			return nil
		}
		if tok != token.STRING {
			continue
		}
		text, err := strconv.Unquote(literal)
		if err != nil {
			continue
		}
		match := testName.FindStringSubmatch(text)
		if match == nil {
			continue
		}
		if !description.MatchString(match[2]) {
			return fmt.Errorf("%s: test name %q needs a description after the number, in letters, digits and _.'-",
				files.Position(pos), text)
		}
		names[match[1]] = append(names[match[1]], files.Position(pos).String())
	}
}
