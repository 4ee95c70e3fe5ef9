package scaffold

import (
	_ "embed"
	"strings"

	"github.com/trellismq/trellis/sdk"
)

var (
	//go:embed templates/phrase.py
	phrasePython string
	//go:embed templates/tenant.py
	tenantPython string
)

const pythonRequirements = `# "trellis plugin build" installs these into .venv. Add your own.
grpcio
grpcio-tools
`

const pythonTools = `# After the first build: .venv/bin/pip install ruff mypy types-grpcio types-protobuf
# Then: .venv/bin/ruff check && .venv/bin/mypy
# On Windows these programs are in .venv/Scripts.

[tool.ruff]
line-length = 120
target-version = "py315"
src = ["src", "kit"]
extend-exclude = ["*_pb2.py", "*_pb2.pyi"]

[tool.mypy]
strict = true
files = ["src"]
mypy_path = "kit"

[[tool.mypy.overrides]]
module = "trellis_plugin.plugin_pb2" # generated
ignore_errors = true
`

const pythonTestPackage = `"""Unit tests. They need the messages that "trellis plugin build" generates."""

import sys
from pathlib import Path

sys.path[:0] = [str(Path(__file__).parent.parent / folder) for folder in ("src", "kit")]
`

// python is a process plugin. Its build script packs the source and the kit into one executable file.
func python(p *Project) (files, error) {
	source := map[string]string{"auth": phrasePython, "transform": tenantPython}[p.Contract]
	f := files{
		"src/main.py":       strings.ReplaceAll(source, "NAME", p.Name),
		"requirements.txt":  pythonRequirements,
		"pyproject.toml":    pythonTools,
		"tests/__init__.py": pythonTestPackage,
	}
	if err := f.copy(sdk.Sources, "python", "kit"); err != nil {
		return nil, err
	}
	if err := f.copy(sdk.Sources, "proto/plugin.proto", "kit/trellis_plugin/plugin.proto"); err != nil {
		return nil, err
	}
	artefact := p.Name + ".pyz"
	return f, f.addBuild(&build{Artefact: artefact, Command: []string{"python3", "kit/build.py", artefact}})
}
