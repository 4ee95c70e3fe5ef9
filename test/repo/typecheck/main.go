package main

import (
	"fmt"
	"io"
	"os"
)

func main() { os.Exit(run(".", os.Args[1:], os.Stderr)) }

// run checks the packages below dir for each GOOS/GOARCH and returns the exit code.
func run(dir string, platforms []string, stderr io.Writer) int {
	if len(platforms) == 0 {
		fmt.Fprintln(stderr, "usage: typecheck GOOS/GOARCH...")
		return 2
	}
	code, c := 0, newChecker()
	for _, platform := range platforms {
		for _, err := range c.check(dir, platform) {
			fmt.Fprintf(stderr, "%s: %v\n", platform, err)
			code = 1
		}
	}
	return code
}
