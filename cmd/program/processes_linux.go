package program

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// siblings returns the pids of the other processes whose executable has that name, in increasing order. It includes a
// process whose executable was replaced or removed, but not one of another user, which could not be signalled.
func siblings(name string) ([]int, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, errNoProcessList
	}
	var pids []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		program, err := os.Readlink(filepath.Join("/proc", e.Name(), "exe"))
		if err == nil && filepath.Base(strings.TrimSuffix(program, " (deleted)")) == name {
			pids = append(pids, pid)
		}
	}
	slices.Sort(pids)
	return pids, nil
}

// argumentsOf returns the arguments of a process after its name, or nil if they cannot be read.
func argumentsOf(pid int) []string {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
	if err != nil {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00")[1:]
}
