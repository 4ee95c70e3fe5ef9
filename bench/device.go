package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

var errNoBlockDevice = errors.New("its file system has no block device; set TMPDIR to one that has")

// deviceBytesWritten syncs the file system of a directory, and returns the bytes written to its block device so far.
func deviceBytesWritten(dir string) (float64, error) {
	const sectorsWritten, sectorSize = 6, 512 // see the kernel's Documentation/block/stat.rst
	f, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var info unix.Stat_t
	if err := errors.Join(unix.Fstat(int(f.Fd()), &info), unix.Syncfs(int(f.Fd()))); err != nil {
		return 0, fmt.Errorf("sync the file system of %s: %w", dir, err)
	}
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(info.Dev), unix.Minor(info.Dev)))
	if errors.Is(err, fs.ErrNotExist) {
		err = errNoBlockDevice
	}
	if err != nil {
		return 0, fmt.Errorf("count the bytes written to %s: %w", dir, err)
	}
	sectors, err := counterAt(string(text), sectorsWritten)
	return sectors * sectorSize, err
}

// loopbackPackets returns the packets that the loopback interface of this network namespace has carried so far.
func loopbackPackets() (float64, error) {
	const packetsReceived = 1
	return counterAt(procField("/proc/net/dev", "lo"), packetsReceived)
}

// counterAt returns one of the numbers in a line of the kernel's counters.
func counterAt(line string, index int) (float64, error) {
	fields := strings.Fields(line)
	if index >= len(fields) {
		return 0, fmt.Errorf("the kernel's counters %q have no field %d", line, index+1)
	}
	n, err := strconv.ParseUint(fields[index], 10, 64)
	return float64(n), err
}
