package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"syscall"

	"github.com/nats-io/nats.go/jetstream"
)

// The upload goes into a bucket with three replicas, on small servers of a busy machine.
const (
	uploadRow         = "object put"
	uploadBytes       = 1 << 30
	uploadBucket      = "uploads"
	busyLoopsEachCore = 2
)

// reportUploads uploads through each server in each round. Its floor is that none fails.
func reportUploads(ctx context.Context, r *report, o options, p program, dir string, log io.Writer) (failed error) {
	size, file := int64(uploadBytes*o.size), filepath.Join(dir, "object")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)); err != nil {
		return err
	}
	cells := [][]string{{uploadRow + " of " + formatBytes(float64(size)), "succeeded", "MiB/s"}}
	for step, place := range [replicas]string{"the leader", "one follower", "the other follower"} {
		var rates []float64
		for range o.rounds {
			milliseconds, err := upload(ctx, p, dir, file, step)
			fmt.Fprintf(log, "%s through %s: %.0f ms, error %v\n", uploadRow, place, milliseconds, err)
			if err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s through %s: %w", uploadRow, place, err))
				continue
			}
			rates = append(rates, float64(size)/(1<<20)/milliseconds*1000)
		}
		succeeded := fmt.Sprintf("%d of %d", len(rates), o.rounds)
		cells = append(cells, []string{"through " + place, succeeded, formatOr(formatDigits, median(rates))})
	}
	r.printf("\n%s", formatCells(cells, o.markdown))
	return failed
}

// upload returns the milliseconds of one upload, through the server that is so many steps from the leader.
func upload(ctx context.Context, p program, dir, file string, step int) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, scaleTimeout)
	defer cancel()
	small := fmt.Sprintf("budgets { server_memory: %d }\n", floodLimit)
	c, err := openClusterSite(ctx, trial{synced: true, config: small}, p, dir)
	if err != nil {
		return 0, err
	}
	defer c.close()
	leader, err := c.addStream(jetstream.StreamConfig{
		Name: "OBJ_" + uploadBucket, Subjects: []string{"$O." + uploadBucket + ".C.>", "$O." + uploadBucket + ".M.>"},
		Discard: jetstream.DiscardNew, AllowRollup: true, AllowDirect: true,
	})
	if err != nil {
		return 0, err
	}
	for range busyLoopsEachCore * runtime.NumCPU() {
		loop := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done")
		loop.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := loop.Start(); err != nil {
			return 0, err
		}
		go func() { _ = loop.Wait() }() // it is killed when the upload has ended
	}
	return timed(func() error {
		through := c.cluster.servers[(leader+step)%replicas]
		output, err := natsCommand(ctx, through, "object", "put", "--no-progress", uploadBucket, file).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%w: %s\n%s", err, bytes.TrimSpace(output), c.cluster.logTail())
		}
		return nil
	})
}
