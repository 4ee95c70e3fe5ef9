package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"strconv"
	"time"
)

// startRow measures what the libraries of the transforms cost a server that uses none of them.
const startRow = "start without transforms"

const (
	// startsPerRound makes up for the noise of a measurement that takes milliseconds.
	startsPerRound = 10
	// startPoll is the time between two attempts to connect.
	startPoll = 200 * time.Microsecond
)

func (o options) measuresStart() bool {
	return o.baseline != "" && o.run.MatchString(startRow) && !o.skip.MatchString(startRow)
}

// reportStart compares the start of a program with that of the baseline.
func reportStart(ctx context.Context, r *report, o options, measured program) error {
	var times, memory [2][]float64
	for range o.rounds * startsPerRound {
		for i, path := range []string{o.baseline, measured.path} {
			took, private, err := timeStart(ctx, path)
			if err != nil {
				return fmt.Errorf("%s: %w", startRow, err)
			}
			times[i] = append(times[i], float64(took)/float64(time.Millisecond))
			memory[i] = append(memory[i], private/(1<<20))
		}
	}
	row := func(name string, figures [2][]float64, change, floor, aim float64) []string {
		return []string{
			name, formatDigits(median(figures[0])), formatDigits(median(figures[1])), formatDigits(change),
			formatLimit(floor), formatLimit(aim), missedLimit(change, floor, aim),
		}
	}
	r.printf("\n%s", formatCells([][]string{
		{startRow, "baseline", "trellis", "change", "floor", "aim", "missed"},
		row("ms until INFO; ratio", times, median(ratios(times[0], times[1])), 1.3, 1.1),
		row("MiB of private memory; difference", memory, median(memory[1])-median(memory[0]), 6, 2),
	}, o.markdown))
	return nil
}

// timeStart starts a server without a configuration, and returns the time until it greets a client and its private
// memory then.
func timeStart(ctx context.Context, path string) (took time.Duration, private float64, err error) {
	addr, err := freeAddress()
	if err != nil {
		return 0, 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	cmd := exec.CommandContext(ctx, path, "-a", addr.Addr().String(), "-p", strconv.Itoa(int(addr.Port())))
	defer func() {
		cancel()
		_ = cmd.Wait() // it was killed
	}()
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return 0, 0, err
	}
	for !greets(addr.String()) {
		if err := pause(ctx, startPoll); err != nil {
			return 0, 0, errors.Join(errors.New("the server did not start"), err)
		}
	}
	took = time.Since(began)
	_, private, err = residentMemory(cmd.Process.Pid)
	return took, private, err
}

func greets(addr string) bool {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return false
	}
	defer c.Close()
	if c.SetDeadline(time.Now().Add(readyWithin)) != nil {
		return false
	}
	_, err = c.Read(make([]byte, 1))
	return err == nil
}
