package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// processBatch is the number of messages that the process transform gets in one call.
const processBatch = 100

func identityRow() transformRow {
	return transformRow{name: "identity", transform: byDriver("identity", "header: Sender"), floor: 6, aim: 2.5}
}

// rateLimitRow has a limit that no flood reaches.
func rateLimitRow() transformRow {
	limit := byDriver("ratelimit", "per: user, rate: 1000000000")
	return transformRow{name: "ratelimit", transform: limit, floor: 6, aim: 2.5}
}

// processRow counts the CPU time of the plugin's process too.
func processRow() transformRow {
	return transformRow{
		name: "process with batches of 100", reference: "go_mask", inProcess: true, start: sendBatches,
		floor: 2, aim: 1.3,
	}
}

// byReferenceProcess has the program with the reference transforms serve one of them as a plugin.
func byReferenceProcess(p program, driver string) place {
	return func(context.Context, string) (string, error) {
		return fmt.Sprintf("process: %q, args: [%s]", p.path, driver), nil
	}
}

// sendBatches sends orders in batches, each once the server has completed the one before.
func sendBatches(l *load, g generator) error {
	addr := l.addr.as(mapperUser)
	if err := l.addCounted(g.receive(addr, subscription{subjects: []string{transformed}, sid: 1})); err != nil {
		return err
	}
	conn, err := dialRaw(addr)
	if err != nil {
		return err
	}
	var batch []byte
	for range processBatch {
		batch = appendPub(batch, transformed, "", []byte(orderJSON))
	}
	a := &rawAgent{conn: conn}
	return l.add(a.spawn(func() error {
		for {
			if err := conn.confirm(batch); err != nil {
				return err
			}
			a.n.Add(processBatch)
		}
	}), nil)
}

// childrenCPUTime returns the CPU time that the running children of a process have used so far.
func childrenCPUTime(pid int) (sum time.Duration, err error) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is good
	found := false
	for _, file := range files {
		stat, _ := os.ReadFile(file) // the process may have ended
		// The fields after the name, which may have spaces, begin with the state and the parent.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) < 2 || fields[1] != strconv.Itoa(pid) {
			continue
		}
		child, _ := strconv.Atoi(filepath.Base(filepath.Dir(file))) // it has matched digits
		used, failure := cpuTime(child)
		sum += used
		err = errors.Join(err, failure)
		found = true
	}
	if !found {
		return 0, fmt.Errorf("process %d has no child", pid)
	}
	return sum, err
}
