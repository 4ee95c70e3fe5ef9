package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/gofrs/flock"
)

type outcome string

const (
	passed outcome = "passed"
	failed outcome = "FAILED"
)

// result is the last finished run of a unit. It is zero for one that has never run.
type result struct {
	Commit     string    `json:"commit"`
	Tree       string    `json:"tree"` // git's ID of the files, with those that were not committed
	Outcome    outcome   `json:"result"`
	Ended      time.Time `json:"ended"`
	Seconds    int       `json:"seconds"`
	CPUSeconds int       `json:"cpu_seconds"`

	Seed     int64 `json:"seed"`                // the first one of a search; 0 stands for the tests' own seeds
	NextSeed int64 `json:"next_seed,omitempty"` // after a failure, the same again
	Searched int64 `json:"searched,omitempty"`  // the seeds that have passed, in all runs
}

func (r result) hasPassed(tree string) bool { return r.Outcome == passed && r.Tree == tree }

// record holds results by the names of their units.
type record map[string]result

func readRecord(path string) (record, error) {
	var results record
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return record{}, nil
	}
	if err != nil {
		return nil, err
	}
	if json.Unmarshal(text, &results) != nil || results == nil {
		return nil, fmt.Errorf("%s is damaged; delete it to run every unit again", path)
	}
	return results, nil
}

// addResult changes one result in the file, and returns all. It keeps those that another run has added meanwhile.
func addResult(path, name string, r result) (record, error) {
	lock := flock.New(path + ".lock")
	if err := lock.Lock(); err != nil {
		return nil, err
	}
	defer lock.Unlock()
	results, err := readRecord(path)
	if err != nil {
		return nil, err
	}
	results[name] = r
	text, err := json.MarshalIndent(results, "", "  ")
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(path+".new", text, 0o644); err != nil {
		return nil, err
	}
	return results, os.Rename(path+".new", path)
}
