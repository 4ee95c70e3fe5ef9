package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/fsync"
	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/internal/base/snippet"
	"github.com/trellismq/trellis/sdk/storage"
)

// Implicit is the name of the file store in the store directory, which serves when the configuration defines no store.
// Beside configured stores it stays open while it holds logs.
const Implicit = "default"

// implicitFiles are the file driver's entries in the store directory. The directory also holds other state.
var implicitFiles = []string{"checkpoint.1", "checkpoint.2", "journal", "segments", "lock"}

// driverFileName matches the files in the file driver's folders.
var driverFileName = regexp.MustCompile(`^[0-9a-f]{16}\.(journal|segment)$`)

var errAdoptionNeedsRestart = errors.New(
	"its dir is the store directory, whose store is open: restart the server to give that store this name")

// planImplicit plans the implicit store for a configuration that defines others. It is not added to the plan's stores.
func (p *planner) planImplicit(o *config.Options) {
	p.plan.commandFlags = configured.StoreCommandFlags(o)
	if p.plan.find(Implicit) != nil {
		return
	}
	for _, s := range p.plan.Stores {
		d, settings := s.local()
		if d.Name == fileDriver && d.Options.Lookup("dir") != nil && sameDir(settings.String("dir"), Directory(o)) {
			p.plan.adopter = s.Name
			return
		}
	}
	own := planner{drivers: p.drivers, plan: &Plan{configFile: p.plan.configFile}}
	own.builtIn(Implicit, fileDriver, implicitSettings(o)...)
	if own.report.Clean() { // otherwise the program has no file driver
		p.plan.implicit = &own.plan.Stores[0]
		p.plan.implicit.Master = jetStreamMaster(o)
	}
}

func sameDir(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA != nil || errB != nil {
		return absolute(a) == absolute(b)
	}
	return os.SameFile(infoA, infoB)
}

// WithImplicit returns a plan whose stores include the implicit store if that may hold logs.
func (p *Plan) WithImplicit(c *Catalogue) *Plan {
	if p.implicit == nil || p.dir == "" {
		return p // without a store directory, the files may be those of another server
	}
	listed := c.Stores()
	if listed[Implicit] > 0 || (len(listed) == 0 || c.damaged) && implicitExists(p.dir) {
		return p.includeImplicit()
	}
	return p
}

func (p *Plan) includeImplicit() *Plan {
	if p.implicit == nil || p.find(Implicit) != nil {
		return p
	}
	with := *p
	with.Stores = append(slices.Clip(p.Stores), *p.implicit)
	return &with
}

func (p *Plan) excludeImplicit() *Plan {
	without := *p
	without.Stores = slices.DeleteFunc(slices.Clone(p.Stores), func(s Planned) bool { return s.Name == Implicit })
	return &without
}

// movesFromTemporaryDir reports whether a server without a store directory needs the implicit store only to empty it.
func (p *Plan) movesFromTemporaryDir() bool {
	return p.dir == "" && p.implicit != nil && p.moveTarget(Implicit) != "" && p.localOf(Default) != Implicit
}

func implicitExists(dir string) bool {
	return slices.ContainsFunc(implicitFiles[:2], func(checkpoint string) bool {
		_, err := os.Stat(filepath.Join(dir, checkpoint))
		return err == nil
	})
}

// removeImplicit deletes the files of the implicit store, which must be closed.
func removeImplicit(dir string) error {
	for _, name := range implicitFiles {
		if err := removeDriverFiles(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return fsync.Dir(dir)
}

// removeDriverFiles deletes a file or folder of the file driver. Other entries of a folder stay, such as a store.
func removeDriverFiles(path string) error {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return os.Remove(path)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	hasOthers := false
	for _, entry := range entries {
		if !driverFileName.MatchString(entry.Name()) {
			hasOthers = true
			continue
		}
		if err := os.Remove(filepath.Join(path, entry.Name())); err != nil {
			return err
		}
	}
	if hasOthers {
		return fsync.Dir(path)
	}
	return os.Remove(path)
}

// keepImplicit adds the implicit store to the plan if it is still needed.
func (c *change) keepImplicit(catalogue *Catalogue) error {
	s := c.stores
	switch open := s.open[Implicit] != nil; {
	case open && c.plan.adopter != "":
		adopter := c.plan.find(c.plan.adopter)
		return fmt.Errorf("%v: store %q: %w", adopter.Pos, adopter.Name, errAdoptionNeedsRestart)
	case open && (s.plan.Of(Default) == Implicit || catalogue.Stores()[Implicit] > 0):
		// While it is the default store, a stream can be created in it until this change is committed.
		c.plan = c.plan.includeImplicit()
	case c.plan.localOf(Default) == Implicit:
		c.plan = c.plan.includeImplicit()
	case c.catalogue != nil && c.plan.movesFromTemporaryDir() && implicitExists(c.plan.implicit.path()):
		// Only with the first stores: what a later reload would find there is another server's.
		c.plan = c.plan.includeImplicit()
	case !open && catalogue != nil:
		c.plan = c.plan.WithImplicit(catalogue)
	}
	return nil
}

// reportImpliedDefault logs that a store has become the default store, although the configuration does not say so.
func (s *Stores) reportImpliedDefault(before *Plan) {
	name := s.plan.Of(Default)
	if !s.plan.impliesDefault || name == before.Of(Default) {
		return
	}
	note := fmt.Sprintf("Store %q is also the default store, so new streams that name no store go there", name)
	if s.plan.implicit != nil && s.plan.dir != "" && s.plan.moveTarget(Implicit) == "" {
		note += ". To put them in store_dir, add " + s.plan.syntax().Format(snippet.Set("default", Implicit)) +
			" to storage"
	}
	s.log.Info(note)
}

// reportImplicit logs how to move the streams that remain in the implicit store.
func (s *Stores) reportImplicit() {
	plan, to := s.plan, s.plan.find(s.plan.Of(Default))
	if s.open[Implicit] == nil || to == nil || to.Name == Implicit || s.catalogue.Stores()[Implicit] == 0 {
		return
	}
	if plan.moveTarget(Implicit) != "" { // the move logs its progress
		return
	}
	const remain = "Existing streams stay in the implicit store, and new ones go to the default store"
	log := s.log.With("store", to.Name)
	setting := plan.syntax().Format(moveFrom(Implicit))
	switch {
	case plan.dir == "":
		log.Warn(remain+". The next start finds them only if store_dir names their directory",
			"dir", plan.implicit.Settings.String("dir"))
	case to.shared:
		log.Warn(remain+". To move those with one replica, add "+setting+" to that store, or run the command",
			"online", plan.moveCommand(Implicit, to.Name))
	case to.Driver.Describe().Capabilities&storage.Persistent == 0:
		log.Warn(remain + ". They cannot be migrated to it, because it is volatile")
	default:
		dir, _ := os.Getwd() // relative paths in the configuration depend on it
		log.Warn(remain+". To move them, add "+setting+" to that store, or run the online command, "+
			"or stop the server and run the other",
			"online", plan.moveCommand(Implicit, to.Name),
			"workdir", dir, "command", plan.migrateCommand(Implicit, to.Name))
	}
}

func (p *Plan) migrateCommand(from, to string) string {
	return fmt.Sprintf("trellis store migrate %s --from %s --to %s",
		p.commandFlags, shellword.Quote(from), shellword.Quote(to))
}
