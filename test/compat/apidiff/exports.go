package main

import (
	"maps"
	"os"
	"slices"
	"strings"
)

// exportLines returns the lines of exports.txt as a set.
func exportLines(s surface) map[string]bool {
	lines := make(map[string]bool)
	for name, e := range s {
		if e.leaks {
			name += " (mentions an internal type)"
		}
		lines[name] = true
	}
	return lines
}

func writeExports(path string, s surface) error {
	lines := slices.Sorted(maps.Keys(exportLines(s)))
	return os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644)
}

// compareExports returns the lines that the file lacks, with "+", and those that it has in excess, with "-".
func compareExports(path string, s surface) (differences []string, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	missing := exportLines(s)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if !missing[line] {
			differences = append(differences, "- "+line)
		}
		delete(missing, line)
	}
	for line := range missing {
		differences = append(differences, "+ "+line)
	}
	return differences, nil
}
