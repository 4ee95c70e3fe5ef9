package file

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/checkpoint"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// start opens the store in the directory, or creates one.
func (s *Store) start(ctx context.Context) (storage.Opening, error) {
	s.slots = checkpoint.In(s.disk)
	_, _, err := s.slots.Read()
	if errors.Is(err, checkpoint.ErrNone) || errors.Is(err, checkpoint.ErrDamaged) {
		err = s.create(err)
	} else if err == nil {
		err = s.restoreFolders()
	}
	if err != nil {
		return storage.Opening{}, diskError(err)
	}
	found, err := s.recover(ctx, math.MaxUint64, false)
	if err != nil {
		return storage.Opening{}, diskError(err)
	}
	if !found.image.Mark().Closed { // the process may have ended between an erasure and its scrubbing
		s.scrubber = scrubber{isDue: true, last: time.Now()} // the first writes need not wait for that
	}
	opening, err := s.begin(found)
	s.activate(found.image, opening.Epoch, err)
	opening.Unwritable = err
	return opening, nil
}

// restoreFolders creates the folders that a copy has skipped because they were empty. If one had files, the recovery
// reports those as missing.
func (s *Store) restoreFolders() error {
	for _, dir := range []string{journalDir, segmentsDir} {
		if _, err := s.disk.List(dir); !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err := s.disk.MakeDir(dir); err != nil {
			return err
		}
		if err := s.disk.SyncDir(""); err != nil {
			return err
		}
	}
	return nil
}

// create writes the first checkpoint of a store, if the directory is new or its creation was interrupted. cause says
// why no checkpoint was found.
func (s *Store) create(cause error) error {
	for _, dir := range []string{journalDir, segmentsDir} {
		if err := s.disk.MakeDir(dir); err != nil {
			return err
		}
	}
	unused, err := s.unused()
	if err != nil {
		return err
	}
	if !unused {
		return &storage.DamageError{
			Where: s.disk.Place(""), Why: fmt.Sprintf("%v, but there are files of a store", cause), Acknowledged: true}
	}
	if err := s.clear(journalDir); err != nil {
		return err
	}
	if err := s.disk.SyncDir(""); err != nil {
		return err
	}
	first := &checkpoint.Checkpoint{Serial: 1}
	rand.Read(first.Store[:])
	empty := image.New(image.Settings{Store: first.Store}, nil)
	empty.Begin(0, journal.Position{Offset: journal.Page, Number: 1})
	first.Content = empty.Capture(closedMark).Bytes()
	return s.slots.Write(first)
}

func closedMark(m *image.Mark) { m.Closed = true }

// unused reports whether nothing was ever stored in the directory.
func (s *Store) unused() (bool, error) {
	segments, err := s.disk.List(segmentsDir)
	if err != nil || len(segments) > 0 {
		return false, err
	}
	return journal.Empty(s.disk, journalDir)
}

// clear removes the files of a directory.
func (s *Store) clear(dir string) error {
	entries, err := s.disk.List(dir)
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if err := s.disk.Remove(dir + "/" + entry.Name); err != nil {
			return err
		}
	}
	return nil
}

// recovery is the result of reading a directory.
type recovery struct {
	image      *image.Image
	damage     []storage.Damage
	unwritable error
	journal    []uint64 // IDs of the journal files that were replayed
}

// tornError reports a journal group whose out-of-line records are missing, and which is not known to have been durable.
type tornError struct{ group uint64 }

func (e *tornError) Error() string {
	return fmt.Sprintf("journal group %d is incomplete", e.group)
}

// recover builds the image from the last checkpoint and the journal, up to the group numbered limit. With fresh, the
// loaded segments are sealed, because readers of the previous image may still use them.
func (s *Store) recover(ctx context.Context, limit uint64, fresh bool) (*recovery, error) {
	r, err := s.recoverTo(ctx, limit, fresh)
	var torn *tornError
	if !errors.As(err, &torn) {
		return r, err
	}
	s.log.Warn("The journal ends in a group with incomplete records", "group", torn.group)
	r, err = s.recoverTo(ctx, torn.group-1, fresh)
	if err != nil {
		return nil, err
	}
	return r, r.cutSkipped(s)
}

// cutSkipped marks the logs that lose records with the groups that were not replayed.
func (r *recovery) cutSkipped(s *Store) error {
	var lost lostBytes
	count := func(g *journal.Group) error {
		lost.add(g.Frames)
		return nil
	}
	end, err := journal.Replay(s.disk, journalDir, s.id, r.image.Mark().Position, math.MaxUint64, count, lost.add)
	if err != nil {
		return err
	}
	r.journal = append(r.journal, append(end.Files, end.At.File)...)
	lost.cut(r.image, &journal.End{})
	return nil
}

// recoverTo is one attempt of recover. It may fail with a tornError.
func (s *Store) recoverTo(ctx context.Context, limit uint64, fresh bool) (*recovery, error) {
	latest, wrong, err := s.slots.Read()
	if err != nil {
		return nil, err
	}
	s.id = latest.Store
	s.serial = latest.Serial
	sizes := s.effective
	if s.files == nil {
		s.files, err = segment.OpenFiles(s.disk, segmentsDir, s.maxOpen, sizes.reserve, sizes.segment)
		if err != nil {
			return nil, err
		}
		s.files.Paging = segment.Paging{Cache: s.cache, Entries: s.thresholds.CachedOffsets}
		s.files.EarlyWriteback = s.always
	}
	settings := image.Settings{
		Store: s.id, SegmentSize: uint32(sizes.segment), Compress: s.compress, Seal: fresh,
		InlineFrom: s.thresholds.InlineFrom, RareSyncs: !s.always,
	}
	im, err := image.Load(settings, s.files, latest.Content)
	if err != nil {
		return nil, err
	}
	r := &recovery{image: im}
	mark := im.Mark()
	for _, err := range wrong { // a power loss during a checkpoint also causes this
		s.log.Warn("One copy of the checkpoint is damaged; using the other", "error", err)
	}
	if !mark.Closed {
		if err := s.requireFiles(ctx, im, mark.Position, limit); err != nil {
			return nil, err
		}
		if err := r.replay(ctx, s, mark, limit); err != nil {
			return nil, err
		}
	}
	if err := r.detectStaleCheckpoint(s, mark.Epoch); err != nil {
		return nil, err
	}
	r.damage = append(r.damage, im.Damage()...)
	return r, nil
}

// detectStaleCheckpoint looks in the journal for a later epoch than the checkpoint's. An epoch is recorded in both
// copies of the checkpoint before its first group is written, so in that case neither copy is the latest one.
func (r *recovery) detectStaleCheckpoint(s *Store, epoch uint64) error {
	last, err := journal.LastEpoch(s.disk, journalDir, s.id)
	if err != nil || last <= epoch {
		return err
	}
	r.damage = append(r.damage, storage.Damage{
		Where: s.disk.Place(""), Acknowledged: true,
		Why: fmt.Sprintf("the checkpoint is an older copy: it is of epoch %d, and the journal of epoch %d",
			epoch, last),
	})
	lostBytes{}.cut(r.image, &journal.End{Acknowledged: true})
	r.image.Begin(last, r.image.Mark().Position)
	return nil
}

// replay applies the journal to the image.
func (r *recovery) replay(ctx context.Context, s *Store, mark image.Mark, limit uint64) error {
	var lost lostBytes
	var incomplete []uint64 // groups with missing out-of-line records
	defer r.writeBehind(s.files)()
	apply := func(g *journal.Group) error {
		last := image.Applied{Epoch: mark.Epoch, Number: g.First + uint64(g.Batches) - 1}
		if err := r.image.Apply(g.Frames, g.Batches, last, g.After); err != nil {
			return fmt.Errorf("journal, group %d: %w", g.Number, err)
		}
		if r.image.Doubtful() {
			incomplete = append(incomplete, g.Number)
		}
		r.image.Throttle()
		return ctx.Err()
	}
	end, err := journal.Replay(s.disk, journalDir, s.id, mark.Position, limit, apply, lost.add)
	if err != nil {
		return err
	}
	for _, group := range incomplete {
		if group > end.Durable {
			return &tornError{group}
		}
	}
	r.journal = append(end.Files, end.At.File) // a replay enters the last file even if it is empty
	if end.Why == "" {
		return nil
	}
	s.log.Warn("The journal ends in an incomplete group", "where", end.Where, "reason", end.Why,
		"bytes", end.Bytes, "acknowledged", end.Acknowledged)
	lost.cut(r.image, &end)
	if end.Acknowledged {
		r.damage = append(r.damage, storage.Damage{
			Where: end.Where, Why: end.Why, Bytes: uint64(end.Bytes), Acknowledged: true,
		})
	}
	return nil
}

// writeBehind writes and syncs segments in the background during a replay, until the returned function is called.
func (r *recovery) writeBehind(files *segment.Files) (stop func()) {
	var working sync.WaitGroup
	var written, synced error
	stopped := make(chan struct{})
	working.Go(func() { r.image.WriteBehind(func(err error) { written = err }) })
	working.Go(func() { files.SyncBehind(stopped, func(err error) { synced = err }) })
	return func() {
		close(stopped)
		r.image.Stop()
		working.Wait()
		r.image.Resume()
		r.unwritable = errors.Join(written, synced)
	}
}

// begin starts a new epoch on the recovered image. After an error the image can only be read.
func (s *Store) begin(found *recovery) (storage.Opening, error) {
	im := found.image
	mark := im.Mark()
	opening := storage.Opening{Epoch: mark.Epoch + 1, Previous: im.State(), Class: s.class(), Damage: found.damage}
	if found.unwritable != nil {
		return opening, diskError(found.unwritable)
	}
	return opening, diskError(s.beginEpoch(im, mark, found.journal))
}

// beginEpoch writes a checkpoint that begins a new epoch at a new journal position. That position is in none of the
// files that are needed until then, such as the replayed ones.
func (s *Store) beginEpoch(im *image.Image, mark image.Mark, replayed []uint64) error {
	if err := s.slots.Secure(); err != nil {
		return err
	}
	if s.ring == nil {
		ring, err := journal.Open(s.disk, journalDir, s.id, s.effective.journal)
		if err != nil {
			return err
		}
		ring.Elsewhere = s.syncOutOfLine
		ring.Unhurried = !s.always
		s.ring = ring
	}
	at, err := s.ring.Begin(mark.Epoch+1, mark.Position.Number, replayed)
	if err != nil {
		return err
	}
	im.Begin(mark.Epoch+1, at)
	if err := s.writeCheckpoint(im, nil); err != nil {
		return err
	}
	return s.files.Retain(im.Files())
}

// activate makes an image the one that readers see, and starts to accept batches if err is nil.
func (s *Store) activate(im *image.Image, epoch uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.image.Store(im)
	s.validator = newValidator(im)
	s.epoch = epoch
	s.number = 0
	s.diskErr = err
	s.stopped = stoppedBy(err)
	if err == nil {
		s.synced = s.finished
		s.startWorkers(im)
	}
}

// errReopening is why a running store stops during Reopen.
var errReopening = errors.New("it is being reopened")

// Reopen implements [storage.Store].
func (s *Store) Reopen(ctx context.Context) (storage.Opening, error) {
	s.pause(true)
	defer s.pause(false)
	if err := s.drain(ctx); err != nil {
		return storage.Opening{}, err
	}
	s.stopWorkers()
	if err := s.checkOwner(); err != nil {
		return storage.Opening{}, err
	}
	lost := s.files.Lost()
	s.mu.Lock()
	if s.diskErr == nil {
		s.diskErr = lost
	}
	if s.stopped == nil {
		s.stopped = stoppedBy(errReopening)
	}
	diskErr := s.diskErr
	s.mu.Unlock()
	found := &recovery{image: s.image.Load()}
	if diskErr == nil {
		found.image.Resume()
	} else {
		if errors.Is(diskErr, storage.ErrFull) {
			s.files.Shrink()
		}
		undo := s.files.Try() // otherwise failed attempts would use up the space that is freed for them
		defer undo()
		var err error
		limit := found.image.Mark().Position.Number - 1
		found, err = s.recover(ctx, limit, true)
		if err != nil {
			return storage.Opening{}, diskError(err)
		}
	}
	opening, err := s.begin(found)
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.diskErr = err
		s.stopped = stoppedBy(err)
		return storage.Opening{}, err
	}
	s.activate(found.image, opening.Epoch, nil)
	return opening, nil
}

// checkOwner stops the store for good if the directory has a checkpoint that it has not written. The lock does not
// rule that out: its file may have been removed, or a network file system may have dropped it.
func (s *Store) checkOwner() error {
	latest, _, err := checkpoint.In(s.disk).Read()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && (latest.Store != s.id || latest.Serial > max(s.serial, s.newest)) {
		s.diskErr = fmt.Errorf("%w: %s", storage.ErrFenced, s.disk.Place(""))
		s.stopped = stoppedBy(s.diskErr)
	}
	if errors.Is(s.diskErr, storage.ErrFenced) {
		return s.diskErr
	}
	return nil
}

func (s *Store) pause(paused bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = paused
}
