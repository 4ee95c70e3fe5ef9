package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

// projectFile is the file that makes a folder a project.
const projectFile = "plugin.json"

// project describes how a plugin is built.
type project struct {
	folder string

	// Artefact is the output file, relative to the folder.
	Artefact string `json:"artefact"`
	// Build is the build command. It runs in the folder, with Env added to its environment. A script needs none.
	Build []string          `json:"build"`
	Env   map[string]string `json:"env,omitempty"`
	// Cases is the file of test cases.
	Cases string `json:"cases"`
}

// openProject reads the project in a folder.
func openProject(folder string) (*project, error) {
	if isFile(folder) {
		return nil, usage.Errorf("%s is a file: name the folder of a project, which has a %s", folder, projectFile)
	}
	path := filepath.Join(folder, projectFile)
	text, err := textfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, usage.Errorf("%s is not a plugin project: it has no %s", folder, projectFile)
	}
	if err != nil {
		return nil, err
	}
	p := &project{folder: folder}
	if err := json.Unmarshal(text, p); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if p.Artefact == "" || len(p.Build) == 0 && !bundle.IsScript(p.Artefact) {
		return nil, fmt.Errorf("%s: artefact and build must be set", path)
	}
	if runtime.GOOS == "windows" {
		p.adaptToWindows()
	}
	return p, nil
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir()
}

// adaptToWindows lets one plugin.json serve all systems. Windows runs no program without an extension, and Python's
// installer for it has no python3.
func (p *project) adaptToWindows() {
	if len(p.Build) > 0 && p.Build[0] == "python3" {
		p.Build[0] = "python"
	}
	if filepath.Ext(p.Artefact) != "" {
		return
	}
	program := p.Artefact + ".exe"
	for i, argument := range p.Build {
		if argument == p.Artefact {
			p.Build[i] = program
		}
	}
	p.Artefact = program
}

// artefact returns the path of the output file.
func (p *project) artefact() string { return filepath.Join(p.folder, filepath.FromSlash(p.Artefact)) }

// configuration returns the path of the project's server configuration, which is named like the artefact, or "".
func (p *project) configuration() string {
	name := strings.TrimSuffix(filepath.Base(p.artefact()), filepath.Ext(p.Artefact))
	withDashes := strings.ReplaceAll(name, "_", "-") // Cargo replaces them in the artefact's name
	for _, file := range []string{name + ".conf", withDashes + ".conf", name + ".toml", withDashes + ".toml"} {
		if path := filepath.Join(p.folder, file); isFile(path) {
			return path
		}
	}
	return ""
}

// command prepares a program to run in the project's folder and environment, with all its output going to output.
func (p *project) command(ctx context.Context, output io.Writer, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, args[0], args[1:]...)
	command.Dir = p.folder
	command.Stdout = output
	command.Stderr = output
	command.Env = command.Environ()
	for name, value := range p.Env {
		command.Env = append(command.Env, name+"="+value)
	}
	return command
}
