package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const (
	objectBucket = "benchobjects"
	// chunkSize is that of the nats command. A row counts each chunk as a message.
	chunkSize = 128 << 10
)

// A transfer is a verb of nats object.
type transfer string

const (
	putObject transfer = "put"
	getObject transfer = "get"
)

// objectRows transfer an object of 256 MiB.
func objectRows() (rows []stockRow) {
	for _, size := range []struct {
		servers int
		name    string
	}{{1, "1 server"}, {replicas, "3 replicas"}} {
		for _, t := range []transfer{putObject, getObject} {
			rows = append(rows, stockRow{
				name: fmt.Sprintf("object %s, %s", t, size.name), servers: size.servers, regime: interval,
				messages: 256 << 20 / chunkSize, transfer: t, stream: "OBJ_" + objectBucket,
			})
		}
	}
	return rows
}

// rateAt returns the chunks per second of the transfer, including the start of the command. The bucket must exist.
func (t transfer) rateAt(ctx context.Context, s *server, chunks int) (_ float64, err error) {
	dir, err := os.MkdirTemp("", "object")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file := filepath.Join(dir, "original")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, int64(chunks)*chunkSize)); err != nil {
		return 0, err
	}
	milliseconds, err := timed(func() error {
		return natsObject(ctx, s, "put", "--no-progress", "--name", "object", objectBucket, file)
	})
	if err == nil && t == getObject {
		milliseconds, err = timed(func() error {
			return natsObject(ctx, s, "get", "--no-progress", "-O", filepath.Join(dir, "copy"), objectBucket, "object")
		})
	}
	return float64(chunks) / milliseconds * 1000, err
}

func natsObject(ctx context.Context, s *server, args ...string) error {
	output, err := natsCommand(ctx, s, append([]string{"object"}, args...)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("nats object %s: %w: %s", args[0], err, bytes.TrimSpace(output))
	}
	return nil
}
