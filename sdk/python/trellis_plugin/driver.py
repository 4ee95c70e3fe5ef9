"""What the drivers of all contracts have in common."""

import traceback
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Literal

Settings = Mapping[str, Any]
"""The `config` block, checked against the options and completed with their defaults. Values are as written: a
duration may be "5s"."""

OptionType = Literal[
    "string", "boolean", "integer", "duration", "seconds", "size", "address",
    "list of strings", "string or list of strings", "map of strings",
]  # fmt: skip


@dataclass(frozen=True)
class Option:
    """A member of the plugin's `config` block."""

    name: str
    type: OptionType
    doc: str
    required: bool = False
    secret: bool = False
    default: Any = None


@dataclass(frozen=True, kw_only=True)
class Description:
    """The driver's part of the manifest."""

    name: str
    summary: str
    options: Sequence[Option] = ()


class Driver(ABC):
    """One open driver. Its methods are called from several threads at once."""

    contract: ClassVar[str]
    description: ClassVar[Description]

    @abstractmethod
    def __init__(self, settings: Settings) -> None:
        """Opens the driver. Raise ValueError to refuse the settings."""

    def close(self) -> None:
        """Releases the driver's resources. It is called at a reload and at shutdown."""


def describe_error(error: Exception) -> str:
    """Returns one line for the broker's log, with the place that raised the error."""
    place = traceback.extract_tb(error.__traceback__)[-1]
    return valid_text(f"{type(error).__name__} at {place.filename}:{place.lineno}: {error}")


def valid_text(text: str) -> str:
    """Escapes lone surrogates, which UTF-8 cannot encode."""
    return text.encode(errors="backslashreplace").decode()
