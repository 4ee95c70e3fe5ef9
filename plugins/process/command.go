package process

import (
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
)

// command prepares to run a plugin's file. Windows does not read the "#!" line of a Python project's archive, so there
// the command names the same interpreter as that line: the one of the virtual environment beside the file.
func command(path string, args []string) *exec.Cmd {
	if runtime.GOOS == "windows" && strings.EqualFold(filepath.Ext(path), ".pyz") {
		python := filepath.Join(filepath.Dir(path), ".venv", "Scripts", "python.exe")
		return exec.Command(python, append([]string{path}, args...)...)
	}
	return exec.Command(path, args...)
}
