package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const checksumFile = "SHA256SUMS"

// release builds the files of one version in a work folder.
type release struct {
	identity
	formats []string
	work    string
	built   []string // names of finished files in work
}

// buildRelease moves the files into the output folder only when all are built, so a failure leaves it unchanged.
func buildRelease(ctx context.Context, id identity, platforms, formats []string, output string) error {
	if err := os.MkdirAll(output, 0o777); err != nil {
		return err
	}
	work, err := os.MkdirTemp(output, ".work-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(work)
	r := &release{identity: id, formats: formats}
	if r.work, err = filepath.Abs(work); err != nil {
		return err
	}
	for _, platform := range platforms {
		fmt.Fprintf(os.Stderr, "building %s for %s\n", id.version, platform)
		goos, goarch, _ := strings.Cut(platform, "/")
		if err := r.buildPlatform(ctx, goos, goarch); err != nil {
			return err
		}
	}
	if len(r.built) == 0 {
		return errors.New("nothing to build: deb and rpm packages need a Linux platform")
	}
	if err := r.writeChecksums(); err != nil {
		return err
	}
	for _, name := range r.built {
		if err := os.Rename(filepath.Join(work, name), filepath.Join(output, name)); err != nil {
			return err
		}
		fmt.Println(filepath.Join(output, name))
	}
	return nil
}

func (r *release) buildPlatform(ctx context.Context, goos, goarch string) error {
	files, err := supportFiles(goos)
	if err != nil {
		return err
	}
	if files[noticesFile], err = notices(ctx, goos, goarch); err != nil {
		return err
	}
	suffix := fmt.Sprintf("_%s_%s_%s", r.version, goos, goarch)
	if slices.Contains(r.formats, formatSlim) {
		slim := maps.Clone(files)
		if slim[programName(goos)], err = r.compile(ctx, goos, goarch, "slim"); err != nil {
			return err
		}
		if err := r.archive("trellis-slim"+suffix, goos, slim); err != nil {
			return err
		}
	}
	archive := slices.Contains(r.formats, formatArchive)
	packagers := slices.DeleteFunc(slices.Clone(r.formats), func(format string) bool {
		return goos != "linux" || (format != formatDeb && format != formatRPM)
	})
	if !archive && len(packagers) == 0 {
		return nil
	}
	if files[programName(goos)], err = r.compile(ctx, goos, goarch, ""); err != nil {
		return err
	}
	if archive {
		if err := r.archive("trellis"+suffix, goos, files); err != nil {
			return err
		}
	}
	for _, packager := range packagers {
		if err := r.linuxPackage(ctx, "trellis"+suffix, packager, goarch, files); err != nil {
			return err
		}
	}
	return nil
}

func programName(goos string) string {
	if goos == "windows" {
		return "trellis.exe"
	}
	return "trellis"
}

// compile builds the stripped program with the given build tags.
func (r *release) compile(ctx context.Context, goos, goarch, tags string) (file, error) {
	const buildinfo = "github.com/trellismq/trellis/internal/base/buildinfo"
	path := filepath.Join(r.work, "program")
	ldflags := fmt.Sprintf("-s -w -X %s.releaseVersion=%s -X %[1]s.releaseCommit=%[3]s", buildinfo, r.version, r.commit)
	build := goCommand(ctx, goos, goarch, "build", "-tags="+tags, "-ldflags="+ldflags, "-o", path, "./cmd/trellis")
	if _, err := output(build); err != nil {
		return file{}, err
	}
	data, err := os.ReadFile(path)
	return file{data: data, executable: true}, err
}

// create writes one file of the release.
func (r *release) create(name string, write func(io.Writer) error) error {
	f, err := os.Create(filepath.Join(r.work, name))
	if err != nil {
		return err
	}
	if err := errors.Join(write(f), f.Close()); err != nil {
		return fmt.Errorf("writing %s: %w", name, err)
	}
	r.built = append(r.built, name)
	return nil
}

// writeChecksums lists the files in the format of sha256sum.
func (r *release) writeChecksums() error {
	slices.Sort(r.built)
	return r.create(checksumFile, func(w io.Writer) error {
		for _, name := range r.built {
			data, err := fs.ReadFile(os.DirFS(r.work), name)
			if err != nil {
				return err
			}
			if _, err := fmt.Fprintf(w, "%x  %s\n", sha256.Sum256(data), name); err != nil {
				return err
			}
		}
		return nil
	})
}
