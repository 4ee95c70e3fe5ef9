package crashtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

// The test binary becomes a process that is to be killed when these are set: the directory of the store, and the seed
// of what it does with it.
const (
	childDirectory = "CRASHTEST_CHILD_DIRECTORY"
	childSeed      = "CRASHTEST_CHILD_SEED"
)

func TestMain(m *testing.M) {
	dir := os.Getenv(childDirectory)
	if dir == "" {
		os.Exit(m.Run())
	}
	seed, err := strconv.ParseUint(os.Getenv(childSeed), 10, 64)
	if err == nil {
		err = workForEver(dir, seed, os.Stdout)
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

// workForEver opens the store of a directory and submits batches until it is killed. It writes the epoch,
// then the number of each batch that is durable.
func workForEver(dir string, seed uint64, acks io.Writer) error {
	store, opening, model, err := openDirectory(dir)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(acks, opening.Epoch); err != nil {
		return err
	}
	w, failed := newWorkload(seed), make(chan error, 1)
	fail := func(err error) {
		select {
		case failed <- err:
		default:
		}
	}
	room := make(chan struct{}, 50) // batches in flight
	for number := uint64(1); ; number++ {
		select {
		case err := <-failed:
			return err
		case room <- struct{}{}:
		}
		ops, after := w.batch(model)
		b := &storage.Batch{Epoch: opening.Epoch, Number: number, Durability: storage.Durability(w.random.IntN(2)), Ops: ops}
		err := store.Submit(b, func(err error) {
			if err == nil && b.Durability == storage.Durable {
				_, err = fmt.Fprintln(acks, b.Number)
			}
			if err != nil {
				fail(err)
			}
			<-room
		})
		if err != nil {
			return err
		}
		model = after
	}
}

// openDirectory opens the store of a directory and reads what is in it.
func openDirectory(dir string) (storage.Store, storage.Opening, *storagetest.Model, error) {
	d, err := disk.At(dir)
	if err != nil {
		return nil, storage.Opening{}, nil, err
	}
	store, opening, err := openDriver(d)
	if err != nil {
		return nil, opening, nil, err
	}
	model, err := storagetest.Contents(context.Background(), withoutTornCuts{store})
	return store, opening, model, err
}

// child is a process that works with a store.
type child struct {
	cmd   *exec.Cmd
	acks  *bufio.Scanner
	epoch uint64
}

func startChild(t *testing.T, dir string, seed uint64) *child {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	c := &child{cmd: exec.Command(self)}
	c.cmd.Env = append(os.Environ(), childDirectory+"="+dir, childSeed+"="+strconv.FormatUint(seed, 10))
	c.cmd.Stderr = os.Stderr
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.cmd.Process.Kill() }) // after a failure
	c.acks = bufio.NewScanner(out)
	if c.epoch = c.next(); c.epoch == 0 {
		t.Fatal("the process did not open the store")
	}
	return c
}

// next is the next number that the process writes, 0 at the end. A line that was not finished does not
// count.
func (c *child) next() uint64 {
	if !c.acks.Scan() {
		return 0
	}
	n, _ := strconv.ParseUint(c.acks.Text(), 10, 64)
	return n
}

// kill kills the process and returns the last number that it wrote whole, if it is above one seen before.
func (c *child) kill(t *testing.T, seen uint64) uint64 {
	t.Helper()
	if err := c.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	for {
		n := c.next()
		if n == 0 {
			break
		}
		seen = max(seen, n)
	}
	var exit *exec.ExitError
	if err := c.cmd.Wait(); !errors.As(err, &exit) || exit.Exited() {
		t.Fatalf("the process ended by itself: %v", err)
	}
	return seen
}

// A process that is killed at any moment leaves all that it has acknowledged.
func TestKilledProcess(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	random := rand.New(rand.NewPCG(5, 1))
	model, rounds := storagetest.NewModel(), 8
	if testing.Short() {
		rounds = 3
	}
	for range rounds {
		seed := random.Uint64()
		c := startChild(t, dir, seed)
		acked := uint64(0)
		for range random.IntN(200) {
			n := c.next()
			if n <= acked {
				t.Fatalf("batch %d is done after batch %d", n, acked)
			}
			acked = n
		}
		acked = c.kill(t, acked)
		model = verifyKilled(t, dir, model, seed, c.epoch, acked)
	}
}

// While a process has a store open no other may open it; once it is killed, any may.
func TestSecondProcess(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "store")
	c := startChild(t, dir, 1)
	if _, _, _, err := openDirectory(dir); !errors.Is(err, storage.ErrLocked) {
		t.Errorf("open beside another process: %v, want: %v", err, storage.ErrLocked)
	}
	acked := c.kill(t, 0)
	verifyKilled(t, dir, storagetest.NewModel(), 1, c.epoch, acked)
}

// verifyKilled opens the store after its process was killed and returns what it holds: the model after the batches that
// the process made with the seed.
func verifyKilled(t *testing.T, dir string, model *storagetest.Model, seed, epoch, acked uint64) *storagetest.Model {
	t.Helper()
	store, opening, found, err := openDirectory(dir)
	if err != nil {
		t.Fatalf("seed %d: %v", seed, err)
	}
	last := opening.Previous
	if last.Epoch != epoch {
		last.Number = 0
	}
	if opening.Epoch <= epoch || last.Number < acked || len(opening.Damage) > 0 {
		t.Fatalf("seed %d: %+v after epoch %d, of which %d batches were acknowledged", seed, opening, epoch, acked)
	}
	w := newWorkload(seed)
	for range last.Number {
		_, model = w.batch(model)
		w.random.IntN(2) // the durability
	}
	if err := model.Difference(found); err != nil {
		t.Fatalf("seed %d, at batch %d: %v", seed, last.Number, err)
	}
	if _, err := store.Close(context.Background()); err != nil {
		t.Fatal(err)
	}
	return model
}
