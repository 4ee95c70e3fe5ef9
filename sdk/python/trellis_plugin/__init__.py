"""Process plugins for the Trellis broker.

Subclass `auth.Authenticator` or `transform.Transform`, and pass the class to `serve`.
"""

from .driver import Option, Settings
from .server import serve

__all__ = ["Option", "Settings", "serve"]
