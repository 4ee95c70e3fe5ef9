//go:build unix && !linux

package program

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// siblings returns the pids of the other processes of a program, in increasing
// order, as pgrep finds them.
func siblings(name string) ([]int, error) {
	out, err := exec.Command("pgrep", "-x", name).Output()
	var none *exec.ExitError
	if err != nil && !errors.As(err, &none) {
		return nil, errNoProcessList
	}
	var pids []int
	for line := range strings.Lines(string(out)) {
		if pid, err := strconv.Atoi(strings.TrimSpace(line)); err == nil && pid != os.Getpid() {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// argumentsOf returns the arguments of a process after its name, or nil if they cannot be read.
func argumentsOf(pid int) []string {
	out, err := exec.Command("ps", "-o", "args=", "-p", strconv.Itoa(pid)).Output()
	self, _ := os.Executable() // siblings were found by its name
	// The path of the program may contain blanks.
	_, args, found := strings.Cut(string(out), filepath.Base(self)+" ")
	if err != nil || !found {
		return nil
	}
	return strings.Fields(args)
}
