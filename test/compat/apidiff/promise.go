package main

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

// A promise lists the packages that programs may import, by their paths within the module. In a path, * stands for one
// folder, and a final /... for the folder with all that lies below it.
type promise []string

var quoted = regexp.MustCompile("`([^`]+)`")

// readPromise reads the table under the heading "Compatibility" of a page of the manual.
func readPromise(page string) (promise, error) {
	text, err := os.ReadFile(page)
	if err != nil {
		return nil, err
	}
	_, section, _ := strings.Cut(string(text), "## Compatibility")
	var listed promise
	for line := range strings.Lines(section) {
		if !strings.HasPrefix(line, "|") {
			continue
		}
		for _, match := range quoted.FindAllStringSubmatch(line, -1) {
			listed = append(listed, match[1])
		}
	}
	if len(listed) == 0 {
		return nil, fmt.Errorf("%s lists no packages under the heading Compatibility", page)
	}
	return listed, nil
}

// covers reports whether the promise lists a package of the module.
func (p promise) covers(module, importPath string) bool {
	inner := strings.TrimPrefix(importPath, module+"/")
	if slices.Contains(strings.Split(inner, "/"), "internal") {
		return false
	}
	return slices.ContainsFunc(p, func(pattern string) bool {
		if folder, found := strings.CutSuffix(pattern, "/..."); found {
			return inner == folder || strings.HasPrefix(inner, folder+"/")
		}
		matches, err := path.Match(pattern, inner)
		return matches && err == nil
	})
}
