"""Prefixes subjects with the name of a tenant, in upper case."""

import re

from trellis_plugin import Option, Settings, serve
from trellis_plugin.transform import Description, Message, Replace, Result, Transform


class Tenant(Transform):
    description = Description(
        name="NAME",
        summary="prefixes subjects with the name of a tenant",
        hooks=["publish"],
        # Parts that are not in reads are empty. To read "payload" or "header", add it and remove dependence.
        reads=["subject"],
        writes=["subject"],
        dependence="subject",  # cached for each subject
        options=[Option("tenant", "string", "Name of the tenant, one token of a subject.", required=True)],
    )

    def __init__(self, settings: Settings) -> None:
        tenant: str = settings["tenant"]
        if not re.fullmatch(r"[^.*>\s]+", tenant):
            raise ValueError("the name of a tenant is one token of a subject")
        self._prefix = tenant.upper() + "."

    def transform(self, message: Message) -> Result:
        return Replace(subject=self._prefix + message.subject)


def main() -> None:
    serve(Tenant)
