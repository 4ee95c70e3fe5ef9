package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/stopped"
	storecommand "github.com/trellismq/trellis/cmd/commands/internal/store"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/config/filetext"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// stoppedServer examines the stores of a configuration.
type stoppedServer struct {
	file    string
	drivers host.Drivers
	steps   io.Writer // gets the output of the commands that a remedy runs

	// These are set by load and diagnose.
	options  *config.Options
	plan     *store.Plan
	remedies map[string]remedy // by the name of the finding
	streams  storedStreams
}

// remedy gives up the loss of a condition.
type remedy func(context.Context) error

func (s *stoppedServer) diagnose(ctx context.Context, q doctor.Request) (result doctor.Result, err error) {
	if problem := missingVolume(s.plan.Dir()); problem != "" {
		c := diagnosis.Wait("its volume", stopped.Absolute(s.plan.Dir())+" "+problem,
			"Mount its volume, or correct store_dir. A server that starts without it is a new one.")
		return doctor.NewResult([]doctor.Finding{{Name: "store_dir", Condition: c}}), nil
	}
	unlock, err := stopped.Lock(s.plan.Dir())
	if err != nil {
		return result, err
	}
	defer unlock()
	catalogue, discard, err := copyCatalogue(s.plan.Dir())
	if err != nil {
		return result, err
	}
	defer discard()
	s.plan = s.plan.WithImplicit(catalogue)
	result = doctor.NewResult(s.examineAll(readonly.Request(ctx), catalogue))
	if !q.All {
		result = result.Brief()
	}
	return result, ctx.Err()
}

// missingVolume says why a state directory cannot be one that a server has used, or returns "".
func missingVolume(dir string) string {
	if dir == "" {
		return ""
	}
	entries, err := os.ReadDir(dir)
	isData := func(entry fs.DirEntry) bool { return entry.Name() != "lost+found" }
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "does not exist"
	case err == nil && !slices.ContainsFunc(entries, isData):
		return "is empty"
	}
	return "" // locking it reports any other error
}

// load reads the configuration, and acts as the server's user until restoreUser.
func (s *stoppedServer) load() (restoreUser func(), err error) {
	s.options, s.plan, err = stopped.Load(s.file, "", s.drivers)
	if err != nil {
		return nil, err
	}
	dir := s.plan.Dir()
	workdir := stopped.ExamineWorkdir(s.file, dir, false)
	err = cmp.Or(stopped.CheckHasStores(s.file, s.plan), workdir.Check("store_dir", dir))
	if err == nil && missingVolume(dir) == "" {
		err = workdir.CheckStores(s.plan.Stores...)
	}
	if err != nil {
		return nil, err
	}
	return stopped.ActAsOwner(dir)
}

// copyCatalogue opens a temporary copy. Opening the catalogue itself would rewrite it, and so hide from the server that
// it was damaged or missing.
func copyCatalogue(dir string) (c *store.Catalogue, discard func(), err error) {
	if dir == "" {
		c, err = store.OpenCatalogue("")
		return c, func() {}, err
	}
	scratch, err := os.MkdirTemp("", "trellis-doctor-")
	if err != nil { // a container may have no temporary directory
		scratch, err = os.MkdirTemp(dir, "trellis-doctor-")
	}
	if err != nil {
		return nil, nil, err
	}
	err = stopped.CopyTree(filepath.Join(dir, storedir.Catalogue), filepath.Join(scratch, storedir.Catalogue))
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		c, err = store.OpenCatalogue(scratch)
	}
	if c == nil { // a damaged one is returned with an error, and the server rebuilds it
		return nil, nil, errors.Join(err, os.RemoveAll(scratch))
	}
	return c, func() { _ = errors.Join(c.Close(), os.RemoveAll(scratch)) }, nil
}

func (s *stoppedServer) examineAll(ctx context.Context, catalogue *store.Catalogue) (findings []doctor.Finding) {
	s.remedies = make(map[string]remedy)
	s.streams.unserved = make(map[string][]string)
	add := func(name string, c diagnosis.Condition, giveUp remedy) {
		f := doctor.Finding{Name: name, Server: "this server", Condition: c}
		if giveUp != nil {
			f.Accept = diagnosis.AcceptCommand(name)
			s.remedies[name] = giveUp
		}
		findings = append(findings, f)
	}
	if err := filetext.Of(s.options.Written).Err(configured.CheckProtections(s.options)); err != nil {
		edits := strings.TrimSpace(err.Error())
		add("configuration", diagnosis.Wait("an edit", "keeps the server from starting", edits), nil)
	}
	for _, w := range configured.DoctorNotes(s.options) {
		add("configuration:"+w.Name, w.Condition(), nil)
	}
	if err := s.plan.Settled(); err != nil {
		add("store_dir", diagnosis.Of(err), nil)
		return findings
	}
	unconfigured := catalogue.Stores()
	for i := range s.plan.Stores {
		p := &s.plan.Stores[i]
		delete(unconfigured, p.Name)
		c, giveUp := storeCheck{s, p, catalogue}.examine(ctx)
		add(doctor.StoreName(p.Name), c, giveUp)
	}
	if c, serve, found := s.examineReplicas(); found {
		add(doctor.Replicas, c, serve)
	}
	for _, name := range s.streams.strays {
		add("stray:"+s.options.Identity.Name+":"+name, diagnosis.Wait("an operator", "has messages of another history",
			"To keep them, run `trellis store export`. To delete them, start the server and run doctor again."), nil)
	}
	for account, streams := range s.streams.unserved {
		add("jetstream:"+account, configured.UnservedStreams(s.options, account, streams), nil)
	}
	for name, logs := range unconfigured {
		add(doctor.StoreName(name), doctor.NotConfigured(logs), nil)
	}
	if !storedir.LacksFileStore(s.metadata().Dir) {
		c, giveUp := s.examineMetadata(ctx)
		add(doctor.Metadata, c, giveUp)
	}
	return findings
}

func (s *stoppedServer) accept(ctx context.Context, q doctor.AcceptRequest) (none doctor.Outcome, err error) {
	if q.Name == membership {
		return s.giveUpMembership(q.Apply)
	}
	result, err := s.diagnose(ctx, doctor.Request{All: true})
	if err != nil {
		return none, err
	}
	f, err := result.Acceptable(q.Name)
	if err == nil && q.Apply {
		err = s.remedies[f.Name](ctx)
	}
	outcome := doctor.Outcome{Name: f.Name, Loss: f.Loss, Done: q.Apply}
	if f.Name == doctor.Replicas {
		outcome.Next = "Start the server."
	}
	return outcome, err
}

// repair runs `trellis store repair --yes`.
func (s *stoppedServer) repair(ctx context.Context, name string) error {
	return stopped.Run(ctx, storecommand.Command(s.drivers), s.steps,
		"repair", "-c", s.file, "--store", name, "--yes", "--here") // load has checked the working directory
}

// moveAway moves the files of a store to a folder that no server reads.
func (s *stoppedServer) moveAway(files stopped.Files) error {
	unlock, err := stopped.Lock(s.plan.Dir())
	if err != nil {
		return err
	}
	defer unlock()
	folder, err := files.NewFolder(doctor.GivenUpPrefix)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.steps, "the files go to %s\n", stopped.Absolute(folder))
	return files.Move(files.Dir, folder)
}
