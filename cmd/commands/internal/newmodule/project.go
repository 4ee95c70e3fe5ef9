package newmodule

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/trellismq/trellis/cmd/commands/internal/build"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/snippet"
)

// The templates, in which MODULE_NAME and COMMANDS are replaced.
var (
	//go:embed templates/module.go.txt
	moduleTemplate string
	//go:embed templates/module_test.go.txt
	testTemplate string
	//go:embed templates/module.conf
	configurationTemplate string
	//go:embed templates/module.toml
	tomlTemplate string
	//go:embed templates/README.md
	readmeTemplate string
)

// Project is a module that has been written.
type Project struct {
	Name string

	folder     string
	configFile string
	source     string // the absolute path of the checkout
}

// Write makes a project in a folder that does not exist, or is empty. The folder's name becomes that of the module.
// source is a checkout of Trellis.
func Write(ctx context.Context, folder, source string, syntax snippet.Syntax) (Project, error) {
	absolute, err := abspath.Of(folder)
	if err != nil {
		return Project{}, err
	}
	p := Project{Name: filepath.Base(absolute), folder: folder}
	if err := checkName(p.Name); err != nil {
		return Project{}, err
	}
	if err := checkEmpty(folder); err != nil {
		return Project{}, err
	}
	dependent, err := build.NewDependent(ctx, p.importPath(), source, "github.com/nats-io/nats.go")
	if err != nil {
		return Project{}, err
	}
	p.source = dependent.Source
	p.configFile = p.Name + ".conf"
	configuration := configurationTemplate
	if syntax == snippet.TOML {
		p.configFile = p.Name + ".toml"
		configuration = tomlTemplate
	}
	fill := strings.NewReplacer("MODULE_NAME", p.Name, "COMMANDS", strings.Join(p.commands(), "\n")).Replace
	return p, writeFiles(folder, map[string]string{
		".gitignore":     "/broker\n/broker.exe\n",
		"go.mod":         dependent.GoMod,
		"go.sum":         dependent.GoSum,
		"module.go":      fill(moduleTemplate),
		"module_test.go": fill(testTemplate),
		p.configFile:     fill(configuration),
		"README.md":      fill(readmeTemplate),
	})
}

// NextSteps returns the shell commands that enter the project, and test, build and run it.
func (p Project) NextSteps() []string {
	return append([]string{"cd " + shellWord(p.folder, runtime.GOOS)}, p.commands()...)
}

func (p Project) commands() []string {
	return []string{
		"go test ./...",
		fmt.Sprintf("trellis build --source %s --with %s=. -o broker",
			shellWord(p.source, runtime.GOOS), p.importPath()),
		fmt.Sprintf(".%cbroker -c %s", filepath.Separator, p.configFile),
	}
}

func (p Project) importPath() string { return "example.com/" + p.Name }

// shellWord quotes a path for the shell of an operating system, if it needs that.
func shellWord(path, system string) string {
	switch {
	case regexp.MustCompile(`^[\w./-]+$`).MatchString(path):
		return path
	case system == "windows":
		return `"` + path + `"` // no path has a double quote there
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

func checkEmpty(folder string) error {
	entries, err := os.ReadDir(folder)
	switch {
	case len(entries) > 0:
		return fmt.Errorf("%s is not empty", folder)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return err
}

func writeFiles(folder string, files map[string]string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
