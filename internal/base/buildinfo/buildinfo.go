package buildinfo

import (
	"runtime/debug"
	"strings"
	"sync"
)

// Name is the product's name in logs and messages, whatever the executable is called.
const Name = "trellis"

const module = "github.com/trellismq/trellis"

// ComingVersion is the release that this source leads to. Builds without a tag are its pre-releases.
const ComingVersion = "0.13.0"

// LastRelease is the release before ComingVersion. It is the oldest one whose servers can be in a JetStream cluster
// with this one.
const LastRelease = "0.12"

// unversioned is the version of a program built from a working copy.
const unversioned = ComingVersion + "-devel"

// Build identifies the source of a program.
type Build struct {
	Version string `json:"version"`          // of Trellis, without the v
	Commit  string `json:"commit,omitempty"` // first 7 digits of the revision, empty when unknown
}

// Current returns the build of the running program.
func Current() Build { return current() }

// The linker sets these in a release (deploy/release). Other builds take what the go command has recorded.
var releaseVersion, releaseCommit string

var current = sync.OnceValue(func() Build {
	if releaseVersion != "" {
		return Build{Version: releaseVersion, Commit: releaseCommit}
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return Build{Version: unversioned}
	}
	return buildOf(info)
})

// buildOf finds Trellis as the main module or as a dependency.
func buildOf(info *debug.BuildInfo) Build {
	if info.Main.Path == module {
		b := Build{Version: versionText(info.Main.Version), Commit: revision(info.Settings)}
		// A downloaded module has no commit. It keeps its version, under which `trellis build` downloads it again.
		stamp, untagged := strings.CutPrefix(b.Version, "0.0.0-")
		if untagged && b.Commit != "" {
			b.Version = ComingVersion + "-" + stamp
		}
		return b
	}
	for _, dependency := range info.Deps {
		if dependency.Path == module {
			return Build{Version: versionText(dependency.Version)}
		}
	}
	return Build{Version: unversioned}
}

func versionText(v string) string {
	if v == "" || v == "(devel)" || v == "v0.0.0" { // the last is what a go.mod requires of a folder
		return unversioned
	}
	return strings.TrimPrefix(v, "v")
}

func revision(settings []debug.BuildSetting) string {
	const digits = 7
	for _, s := range settings {
		if s.Key == "vcs.revision" && len(s.Value) >= digits {
			return s.Value[:digits]
		}
	}
	return ""
}

// CommitText returns the commit as the log shows it.
func (b Build) CommitText() string {
	if b.Commit == "" {
		return "not set"
	}
	return b.Commit
}
