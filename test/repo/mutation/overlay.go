package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// These variables tell a test program which bug to switch on, and in which folder to note the switches that it reaches.
const (
	bugVariable     = "TRELLIS_PLANTED_BUG"
	reachedVariable = "TRELLIS_REACHED_BUGS"
)

// switchesFile is added to each package with bugs. Its arguments are the package's name and the highest ID.
const switchesFile = `package %s

import (
	"os"
	"strconv"
	"sync/atomic"
)

var (
	plantedID, _   = strconv.Atoi(os.Getenv("` + bugVariable + `"))
	plantedFolder  = os.Getenv("` + reachedVariable + `")
	plantedReached [%d + 1]atomic.Bool
)

func planted(id int) bool {
	if plantedFolder != "" && !plantedReached[id].Swap(true) {
		err := os.WriteFile(plantedFolder+"/"+strconv.Itoa(id), nil, 0o600)
		if err != nil {
			panic(err)
		}
	}
	return id == plantedID
}

func plantedSum[T ~int | ~int8 | ~int16 | ~int32 | ~int64 | ~uint | ~uint8 | ~uint16 | ~uint32 | ~uint64](
	on bool, value T, constant int,
) T {
	if on {
		return value
	}
	return value + T(constant)
}
`

// plant returns a source file with its bugs, which must not overlap.
func plant(source []byte, bugs []*bug) []byte {
	lastFirst := slices.SortedFunc(slices.Values(bugs), func(a, b *bug) int { return cmp.Compare(b.start, a.start) })
	for _, b := range lastFirst {
		source = slices.Concat(source[:b.start], []byte(b.code(fmt.Sprintf("planted(%d)", b.id))), source[b.end:])
	}
	return source
}

// plantedFiles returns the files of a package that differ with its bugs, by path.
func (p *target) plantedFiles() (map[string][]byte, error) {
	byFile := make(map[string][]*bug)
	highest := 0
	for _, b := range p.bugs {
		if b.outcome != notCompiled {
			byFile[b.file] = append(byFile[b.file], b)
			highest = max(highest, b.id)
		}
	}
	files := map[string][]byte{
		filepath.Join(p.Dir, "planted_bugs.go"): fmt.Appendf(nil, switchesFile, p.Name, highest),
	}
	for path, bugs := range byFile {
		source, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		files[path] = plant(source, bugs)
	}
	return files, nil
}

// writeOverlay writes the planted files of packages into a folder, and returns the value for the flag -overlay.
func writeOverlay(folder string, targets []*target) (string, error) {
	replaced := make(map[string]string)
	for i, p := range targets {
		files, err := p.plantedFiles()
		if err != nil {
			return "", err
		}
		for path, text := range files {
			replaced[path] = filepath.Join(folder, fmt.Sprint(i, "-", filepath.Base(path)))
			if err := os.WriteFile(replaced[path], text, 0o600); err != nil {
				return "", err
			}
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replaced})
	if err != nil {
		return "", err
	}
	path := filepath.Join(folder, "overlay.json")
	return path, os.WriteFile(path, index, 0o600)
}
