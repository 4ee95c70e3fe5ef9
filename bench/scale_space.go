package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/nats-io/nats.go/jetstream"
)

const (
	mebibyte = 1 << 20

	// The floor for disk use is twice the live data plus diskSlack, within diskTimeout after the last write.
	diskSlack   = 32 * mebibyte
	diskTimeout = time.Minute
	// maxPeak is the floor for the highest disk use of a server with max_file: 48MB.
	maxPeak = 80 * mebibyte
)

// spaceStates returns the states whose memory or disk use is measured. Sizes count messages or chunks.
func spaceStates() []state {
	memory := probe{name: "resident memory", unit: bytesUsed, measure: func(s *site) (figure, error) {
		if err := pause(s.ctx, min(rest, 2*s.window)); err != nil {
			return figure{}, err
		}
		all, _, err := residentMemory(s.server.pid)
		return figure{value: all}, err
	}}
	private := probe{name: "private memory", unit: bytesUsed, measure: func(s *site) (figure, error) {
		if err := pause(s.ctx, min(rest, 2*s.window)); err != nil {
			return figure{}, err
		}
		_, anonymous, err := residentMemory(s.server.pid)
		return figure{value: anonymous}, err
	}}
	peak := probe{name: "peak disk", unit: bytesUsed, measure: func(s *site) (figure, error) {
		return figure{s.peak, maxPeak}, nil
	}}
	disk := probe{name: "disk", unit: bytesUsed, measure: (*site).settledDisk}
	return []state{
		{name: "empty server", fill: func(*site) error { return nil }, probes: []probe{memory, private}},
		{name: "rolling stream", size: 1 << 18, maxFile: "48MB", fill: fillRolling, probes: []probe{peak, disk}},
		{name: "purged streams", size: 48 << 10, maxFile: "10MB", fill: fillPurged, probes: []probe{disk}},
		{name: "hot keys", size: 1_000_000, fill: fillHotKeys, probes: []probe{disk}},
		{name: "deleted object store", size: 4_000, fill: fillDeletedObjects, probes: []probe{disk}},
		{name: "one at a time", size: 20_000, fill: fillOneByOne, probes: []probe{disk}},
	}
}

// fillRolling passes messages through a stream that keeps 32 MiB, and samples the disk use after every 2 MiB.
func fillRolling(s *site) error {
	const size, step = 4 << 10, 512
	err := s.createStream("S", fmt.Sprintf(`"subjects":["s"],"max_bytes":%d`, 32*mebibyte))
	for done := 0; done < s.size && err == nil; done += step {
		if err = s.publish(min(step, s.size-done), size, func(int) string { return "s" }); err == nil {
			var used float64
			used, err = diskUse(s.server.addr.store)
			s.peak = max(s.peak, used)
		}
	}
	return err
}

// fillPurged passes messages through four streams of 1 MiB, purges them and restarts the server.
func fillPurged(s *site) error {
	names := []string{"A", "B", "C", "D"}
	for _, name := range names {
		if err := s.createStream(name, fmt.Sprintf(`"max_bytes":%d`, mebibyte)); err != nil {
			return err
		}
		if err := s.publish(s.size, 1<<10, func(int) string { return name }); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := s.api("STREAM.PURGE."+name, "", `"success":true`); err != nil {
			return err
		}
	}
	return s.restart()
}

// fillHotKeys overwrites 100 keys. Among those writes it spreads 200 other keys, which are written once.
func fillHotKeys(s *site) error {
	if _, err := s.js.CreateKeyValue(s.ctx, jetstream.KeyValueConfig{Bucket: "B"}); err != nil {
		return err
	}
	coldEvery := max(s.size/200, 2)
	return s.publish(s.size, 1<<10, func(i int) string {
		if i%coldEvery == 0 {
			return fmt.Sprint("$KV.B.cold", i)
		}
		return fmt.Sprint("$KV.B.hot", i%100)
	})
}

// fillDeletedObjects writes chunks of 128 KiB to an object store and deletes the store.
func fillDeletedObjects(s *site) error {
	if _, err := s.js.CreateObjectStore(s.ctx, jetstream.ObjectStoreConfig{Bucket: "O"}); err != nil {
		return err
	}
	if err := s.publish(s.size, 128<<10, func(i int) string { return fmt.Sprint("$O.O.C.", i/80) }); err != nil {
		return err
	}
	return s.js.DeleteObjectStore(s.ctx, "O")
}

// fillOneByOne waits for the ack of each message.
func fillOneByOne(s *site) error {
	err := s.createStream("S", `"subjects":["s"]`)
	for i := 0; i < s.size && err == nil; i++ {
		err = cmp.Or(s.request("s", make([]byte, 100), `"seq"`), s.ctx.Err())
	}
	return err
}

// settledDisk polls the disk use until it is within the floor or diskTimeout has passed.
func (s *site) settledDisk() (figure, error) {
	account, err := s.js.AccountInfo(s.ctx)
	if err != nil {
		return figure{}, err
	}
	got := figure{limit: 2*float64(account.Store) + diskSlack}
	for deadline := time.Now().Add(diskTimeout); ; {
		if err := pause(s.ctx, s.window/4); err != nil {
			return figure{}, err
		}
		got.value, err = diskUse(s.server.addr.store)
		if err != nil || got.value <= got.limit || time.Now().After(deadline) {
			return got, err
		}
	}
}

// diskUse returns the bytes allocated to a directory tree, as du counts them.
func diskUse(dir string) (used float64, err error) {
	err = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // the server removed it meanwhile
			return nil
		}
		if err == nil {
			used += 512 * float64(info.Sys().(*syscall.Stat_t).Blocks)
		}
		return err
	})
	return used, err
}
