"""Encodings that make any name one token of a subject."""

import unicodedata
from urllib.parse import quote


def subject_token(name: str) -> str:
    """Returns a token without wildcards that no other name gives: "ann.lee" becomes "ann%2Elee"."""
    token = quote(name, safe="@").replace(".", "%2E").replace("~", "%7E")
    if token.startswith("_"):
        return "%5F" + token[1:]
    return token or "%"


def topic_level(name: str) -> str:
    """Returns the token that MQTT clients see as one level of a topic, as {{client_id()}} does.

    A name that cannot be one level is encoded: "site/1" is seen as "site%2F1.*". No other name gives that token.
    """
    has_unfit = any(c in "/+#" or unicodedata.category(c) == "Cc" or (c.isspace() and c != " ") for c in name)
    if not name or has_unfit or {"*", ">"} & set(name.split(".")):
        return subject_token(name) + "//*"
    return name.replace(".", "//").replace(" ", "/%20")


def key_token(name: str) -> str:
    """Returns one token of a key that the stock clients accept: "AA:BB" becomes "AA=3ABB"."""
    return subject_token(name).replace("%", "=").replace("@", "=40")
