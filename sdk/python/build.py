"""Builds the project in the current folder into one executable file: python3 kit/build.py NAME.

The file is a zip archive of src and the kit. It runs with the Python of the folder .venv beside it.
"""

import shutil
import subprocess
import sys
import tempfile
import zipapp
from pathlib import Path

KIT = Path(__file__).parent
VENV = Path(".venv")
PYTHON = VENV / ("Scripts/python.exe" if sys.platform == "win32" else "bin/python")
PIP = PYTHON.with_stem("pip")
REQUIREMENTS = Path("requirements.txt")

# A shell script, because the interpreter's path in a "#!" line could neither be relative nor contain spaces.
# On Windows the broker starts that interpreter itself.
LAUNCHER = '/bin/sh\nexec "${0%/*}/.venv/bin/python" "$0" "$@"'
# The broker expects the handshake as the first line of standard output, so print() goes to standard error.
ENTRY_POINT = "import sys\n\nsys.stdout = sys.stderr\n\nimport main\n\nmain.main()\n"


def run(*command: str | Path) -> None:
    if subprocess.run(command, check=False).returncode != 0:
        sys.exit("failed: " + " ".join(map(str, command)))


def install_requirements() -> None:
    """Creates the virtual environment, and runs pip only when the requirements have changed."""
    installed = VENV / "installed-requirements.txt"
    wanted = REQUIREMENTS.read_bytes()
    if PYTHON.exists() and installed.exists() and installed.read_bytes() == wanted:
        return
    if not PYTHON.exists() or not PIP.exists():
        run(sys.executable, "-m", "venv", VENV)
    run(PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "-r", REQUIREMENTS)
    installed.write_bytes(wanted)


def generate_messages() -> None:
    proto = KIT / "trellis_plugin" / "plugin.proto"
    run(PYTHON, "-m", "grpc_tools.protoc", f"-I{KIT}", f"--python_out={KIT}", f"--pyi_out={KIT}", proto)


def pack(target: Path) -> None:
    """Replaces the target atomically, since a broker may be running it, and only with an archive that starts."""
    ignore = shutil.ignore_patterns("__pycache__", "*.pyi", "*.proto")
    with tempfile.TemporaryDirectory(dir=target.parent, prefix=".build-") as scratch:
        staged, archive = Path(scratch, "staged"), Path(scratch, "archive")
        shutil.copytree("src", staged, ignore=ignore)
        shutil.copytree(KIT / "trellis_plugin", staged / "trellis_plugin", ignore=ignore)
        (staged / "__main__.py").write_text(ENTRY_POINT)
        zipapp.create_archive(staged, archive, interpreter=LAUNCHER)
        archive.chmod(0o755)
        if subprocess.run([PYTHON, archive, "manifest"], stdout=subprocess.DEVNULL, check=False).returncode != 0:
            sys.exit(f"the plugin does not start, so {target} was not written")
        archive.replace(target)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if sys.hexversion < 0x030F0000:
        sys.exit(f"the kit needs Python 3.15 or later, and {sys.executable} is {sys.version.split()[0]}")
    install_requirements()
    generate_messages()
    pack(Path(sys.argv[1]))


if __name__ == "__main__":
    main()
